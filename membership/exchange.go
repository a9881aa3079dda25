package membership

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/memberlist"
)

// memberlist orders the news about a node by a counter, which the node raises to update its meta or
// to refute a report. It has no method to read a counter, to report a death, or to learn that news
// has arrived. This file implements the part of memberlist's wire protocol that does those things.

// These are part of memberlist's wire protocol, which nodes of different releases share.
const (
	deadMessageType      = 5
	encryptedMessageType = 10
	encryptionVersion    = 1 // AES-GCM without padding
	encryptedHead        = 5 // the type and the length of an encrypted message on a stream
)

// deadMessage reports the death of Node. memberlist ignores it if it knows a higher counter.
type deadMessage struct {
	Incarnation uint32 // the counter
	Node, From  string
}

// member returns the state as a Member. A suspect counts as running.
func (s nodeState) member() Member {
	m := decodeMember(&memberlist.Node{Name: s.Name, Addr: s.Addr, Port: s.Port, Meta: s.Meta})
	if memberlist.NodeStateType(s.State) >= memberlist.StateDead {
		return ended(m)
	}
	return m
}

// stateOf returns what this node's memberlist knows about a node.
func (g *Gossip) stateOf(ctx context.Context, name string) (nodeState, error) {
	near, far := net.Pipe()
	select {
	case g.streams <- far:
	case <-ctx.Done():
		return nodeState{}, context.Cause(ctx)
	}

	states, err := g.exchange(ctx, near)
	if err != nil {
		return nodeState{}, err
	}
	i := slices.IndexFunc(states, func(s nodeState) bool { return s.Name == name })
	if i < 0 {
		return nodeState{}, ErrUnknownMember
	}
	return states[i], nil
}

// exchange sends news to the memberlist at the other end of conn, and returns the members that this
// memberlist knew before the news. It blocks until that memberlist has applied the news, or ctx ends.
// It closes conn.
func (g *Gossip) exchange(ctx context.Context, conn net.Conn, news ...nodeState) ([]nodeState, error) {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	request, err := g.self.stateMessage(news)
	if err != nil {
		return nil, err
	}
	if _, err := conn.Write(request); err != nil {
		return nil, err
	}

	// memberlist answers first, then applies the news, and then closes the stream.
	answer, err := io.ReadAll(io.LimitReader(conn, maxStateSize))
	if err == nil && len(g.self.Key) > 0 {
		answer, err = g.self.decryptStream(answer)
	}
	if err != nil {
		return nil, err
	}
	if len(answer) == 0 || answer[0] != stateMessageType {
		return nil, errors.New("the answer is not a list of members")
	}
	return decodeState(codec.NewDecoder(bytes.NewReader(answer[1:]), new(codec.MsgpackHandle)))
}

// stateMessage returns the bytes that begin an exchange.
func (s Self) stateMessage(states []nodeState) ([]byte, error) {
	parts := []any{stateHeader{Nodes: len(states)}}
	for _, state := range states {
		parts = append(parts, state)
	}
	message, err := encodeMessage(stateMessageType, parts...)
	if err != nil {
		return nil, err
	}

	if len(s.Key) > 0 {
		gcm, err := newGCM(s.Key)
		if err != nil {
			return nil, err
		}
		head := binary.BigEndian.AppendUint32([]byte{encryptedMessageType}, uint32(1+len(message)+gcm.Overhead()))
		message = slices.Concat(head, gcm.Seal([]byte{encryptionVersion}, nil, message, slices.Concat(head, []byte(s.Cluster))))
	}
	return memberlist.AddLabelHeaderToPacket(message, s.Cluster) // streams have the same header
}

// decryptStream returns the content of an encrypted message on a stream.
func (s Self) decryptStream(message []byte) ([]byte, error) {
	if len(message) <= encryptedHead || message[0] != encryptedMessageType || message[encryptedHead] != encryptionVersion {
		return nil, errors.New("the answer is not encrypted")
	}

	authenticated := slices.Concat(message[:encryptedHead], []byte(s.Cluster))
	for _, key := range append([][]byte{s.Key}, s.OtherKeys...) {
		gcm, err := newGCM(key)
		if err != nil {
			return nil, err
		}
		if plain, err := gcm.Open(nil, nil, message[encryptedHead+1:], authenticated); err == nil {
			return plain, nil
		}
	}
	return nil, errors.New("no key decrypts the answer")
}

// deadPacket returns the packet that reports the death of a node in the given state.
func (s Self) deadPacket(dead nodeState) ([]byte, error) {
	packet, err := encodeMessage(deadMessageType, deadMessage{Incarnation: dead.Incarnation, Node: dead.Name, From: s.Name})
	if err != nil {
		return nil, err
	}

	if len(s.Key) > 0 {
		gcm, err := newGCM(s.Key)
		if err != nil {
			return nil, err
		}
		packet = gcm.Seal([]byte{encryptionVersion}, nil, packet, []byte(s.Cluster))
	}
	return memberlist.AddLabelHeaderToPacket(packet, s.Cluster)
}

func encodeMessage(kind byte, parts ...any) ([]byte, error) {
	message := bytes.NewBuffer([]byte{kind})
	encoder := codec.NewEncoder(message, new(codec.MsgpackHandle))
	for _, part := range parts {
		if err := encoder.Encode(part); err != nil {
			return nil, err
		}
	}
	return message.Bytes(), nil
}

func newGCM(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

package membership

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/memberlist"
)

// memberlist allocates what a message asks for: up to 40 MiB for a compressed one, and 20 MiB for a
// user message. kith sends no such messages, so this file keeps them away from memberlist.
//
// With a key, memberlist decodes only what a holder of the key has sent, and nothing is screened.

// These are part of memberlist's wire protocol.
const (
	pingMessageType       = 0
	ackMessageType        = 2
	stateMessageType      = 6
	compoundMessageType   = 7
	compressedMessageType = 9
	checksumMessageType   = 12
	errorMessageType      = 13
	labelMessageType      = 244

	versionsPerNode = 6
)

// maxStateSize limits the message with the state of all members, in bytes.
const maxStateSize = 20 << 20

// acceptsPacket reports whether memberlist can safely decode a packet.
func (g *Gossip) acceptsPacket(packet []byte) bool {
	if !g.started.Load() { // the key is not known yet
		return false
	}
	if len(g.self.Key) > 0 {
		return true
	}

	message, _, _ := memberlist.RemoveLabelHeaderFromPacket(packet) // memberlist reports a bad label
	if len(message) >= 5 && message[0] == checksumMessageType {
		message = message[5:]
	}
	return !hasCompressed(message)
}

// hasCompressed reports whether a message, or a part of it, is compressed.
func hasCompressed(message []byte) bool {
	if len(message) < 2 || message[0] != compoundMessageType {
		return len(message) > 0 && message[0] == compressedMessageType
	}

	// The number of parts is followed by all their lengths, and then by the parts.
	start := 2 + 2*int(message[1])
	if start > len(message) {
		return false
	}
	for lengths, parts := message[2:start], message[start:]; len(lengths) > 0; lengths = lengths[2:] {
		length := min(int(binary.BigEndian.Uint16(lengths)), len(parts))
		if hasCompressed(parts[:length]) {
			return true
		}
		parts = parts[length:]
	}
	return false
}

// screenedConn is a gossip stream, which carries one message in each direction. Its first Read
// receives as much of that message as checkStream needs.
type screenedConn struct {
	net.Conn
	gossip *Gossip

	checked io.Reader // nil before the first Read
	err     error
}

// screen returns conn as a stream whose Read fails unless memberlist can safely decode it.
func (g *Gossip) screen(conn net.Conn) net.Conn { return &screenedConn{Conn: conn, gossip: g} }

func (c *screenedConn) Read(p []byte) (int, error) {
	if len(c.gossip.self.Key) > 0 {
		return c.Conn.Read(p)
	}

	if c.checked == nil {
		received := new(bytes.Buffer)
		c.err = checkStream(bufio.NewReader(io.TeeReader(io.LimitReader(c.Conn, maxStateSize), received)))
		c.checked = io.MultiReader(received, c.Conn)
	}
	if c.err != nil {
		return 0, c.err
	}
	return c.checked.Read(p)
}

// checkStream returns an error unless r begins with a kind of message that kith sends.
func checkStream(r *bufio.Reader) error {
	kind, err := r.ReadByte()
	if err == nil && kind == labelMessageType {
		length, _ := r.ReadByte() // after an error, the last read fails too
		_, _ = r.Discard(int(length))
		kind, err = r.ReadByte()
	}

	switch {
	case err != nil:
		return err
	case kind == stateMessageType:
		_, err := decodeState(codec.NewDecoder(r, new(codec.MsgpackHandle)))
		return err
	case kind == pingMessageType, kind == ackMessageType, kind == errorMessageType:
		return nil
	}
	return fmt.Errorf("unexpected gossip message of type %d", kind)
}

// stateHeader begins the message with the state of all members.
type stateHeader struct {
	Nodes        int
	UserStateLen int
	Join         bool
}

// nodeState follows a stateHeader once for each member.
type nodeState struct {
	Name        string
	Addr        []byte
	Port        uint16
	Meta        []byte
	Incarnation uint32
	State       int
	Vsn         []uint8
}

// decodeState reads the message with the state of all members, after its type.
func decodeState(d *codec.Decoder) ([]nodeState, error) {
	var header stateHeader
	if err := d.Decode(&header); err != nil {
		return nil, err
	}
	if header.UserStateLen != 0 {
		return nil, errors.New("unexpected user state in gossip")
	}

	var nodes []nodeState
	for range header.Nodes {
		var node nodeState
		if err := d.Decode(&node); err != nil {
			return nil, err
		}
		if len(node.Vsn) < versionsPerNode {
			return nil, fmt.Errorf("the gossip about %.40q lacks protocol versions", node.Name)
		}
		nodes = append(nodes, node)
	}
	return nodes, nil
}

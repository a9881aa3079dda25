package membership

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/memberlist"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/sockerr"
)

// Verify dials a member that is probably dead, and declares it failed unless it answers within two
// seconds, or longer while nodes are busy (see [Timing]). The member can refute that, as it does any
// other report of its death. Verify does nothing if m has ended or restarted meanwhile. If ctx ends
// first, it returns the context's cause. Before Start and after Close it returns [ErrClosed]. If
// this machine has no socket for the dial, Verify returns that error and declares nothing.
//
// The report applies to whichever node has the name of m, so do not verify a member that may have a
// successor.
//
// Without Verify each node probes one member per Timing.ProbeInterval, so that a few survivors need
// minutes to find a hundred dead members.
func (g *Gossip) Verify(ctx context.Context, m Member) error {
	if !g.started.Load() || g.ctx.Err() != nil {
		return ErrClosed
	}

	dial, cancel := g.late.WithTimeout(ctx, verifyTimeout, late.Handshake)
	defer cancel()
	_, err := g.transport.Probe(dial, m.Name, m.Addr.String())
	if err == nil || errors.Is(err, ErrLeaving) || errors.Is(err, ErrNamePending) || errors.Is(err, ErrNameTaken) {
		return nil // the member has answered
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if sockerr.Exhausted(err) {
		return fmt.Errorf("membership: verify %s: %w", m.Name, err)
	}

	if now, _ := g.members.get(m.Name); !now.isRunning() || now.Local || now.Incarnation != m.Incarnation {
		return nil
	}
	return g.declareDead(m.Name)
}

// declareDead makes memberlist drop a node and tell the others. It has no method for that, so it
// receives the packet that another node would send.
func (g *Gossip) declareDead(name string) error {
	now := time.Now()
	packet, err := deadPacket(g.self, name, now)
	if err != nil {
		return fmt.Errorf("membership: declaring %s failed: %w", name, err)
	}

	select {
	case g.packets <- &memberlist.Packet{Buf: packet, From: net.UDPAddrFromAddrPort(g.transport.Addr()), Timestamp: now}:
		return nil
	case <-g.ctx.Done():
		return ErrClosed
	}
}

// These are part of memberlist's wire protocol, which nodes of different releases share.
const (
	deadMessageType   = 5
	encryptionVersion = 1 // AES-GCM without padding
)

// deadMessage reports the death of Node.
type deadMessage struct {
	// Incarnation is memberlist's own counter, which a node raises to refute a report. A report below
	// the node's current value is ignored.
	Incarnation uint32
	Node, From  string
}

// deadPacket returns the packet in which self reports the death of a node.
func deadPacket(self Self, name string, now time.Time) ([]byte, error) {
	// memberlist does not reveal the counter. The time exceeds it unless the node has refuted a report
	// from a clock that is ahead, or has changed its tags every second since a refutation. Then this
	// report is ignored, and the ordinary probes find the node.
	message := deadMessage{Incarnation: uint32(now.Unix()), Node: name, From: self.Name}

	var body []byte
	if err := codec.NewEncoderBytes(&body, new(codec.MsgpackHandle)).Encode(message); err != nil {
		return nil, err
	}
	packet := append([]byte{deadMessageType}, body...)

	if len(self.Key) > 0 {
		block, err := aes.NewCipher(self.Key)
		if err != nil {
			return nil, err
		}
		gcm, err := cipher.NewGCMWithRandomNonce(block)
		if err != nil {
			return nil, err
		}
		packet = gcm.Seal([]byte{encryptionVersion}, nil, packet, []byte(self.Cluster))
	}
	return memberlist.AddLabelHeaderToPacket(packet, self.Cluster)
}

package peering

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/transport"
)

// Replies that turn out far too large are kept for as long as the client takes some of them.
func TestExcessReplies(t *testing.T) {
	picture := make([]byte, 1<<20)
	synctest.Test(t, func(t *testing.T) {
		e := newEnd(t, "bravo", "")
		e.node.setup.MaxBacklog, e.node.setup.MaxPacket = 1<<20, 2<<20
		for range 2 * excessFactor * maxUnread / len(picture) {
			if err := e.putFrames("id", "", "picture"); err != nil {
				t.Fatal(err)
			}
		}
		for _, request := range e.packets {
			head := appendHead(nil, kindReply, 0, []byte("ok"))
			setPacketID(head, packetID(request.Head))
			if err := e.SendClass(transport.Bulk, transport.Packet{Head: head, Body: picture}); err != nil {
				t.Fatal(err)
			}
		}

		for range 10 {
			time.Sleep(stallTime / 2)
			e.pulse(false, false)
			e.Done(e.Next())
		}
		if err := e.Cause(); err != nil {
			t.Fatalf("a client that reads slowly is disconnected: %v", err)
		}
		for range 2 {
			e.pulse(false, false)
			time.Sleep(stallTime)
		}
		if err := e.Cause(); !errors.Is(err, errUnread) {
			t.Errorf("the connection of a stalled client has ended with %v", err)
		}
	})
}

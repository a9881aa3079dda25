package httpapi

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// quietSession opens a session that is not renewed during the test, so only streams report a loss.
func quietSession(t *testing.T, address string) (*client.Client, *client.Session) {
	t.Helper()
	c, err := client.New(address, "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })

	s, err := c.Session(t.Context(), client.SessionOptions{TTL: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close(context.Background()) })
	return c, s
}

func holdLock(t *testing.T, s *client.Session, name string) client.Held {
	t.Helper()
	held, err := s.Lock(t.Context(), name, client.LockOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return held
}

func revokeAndWait(t *testing.T, node *kith.Node, name string, held client.Held) {
	t.Helper()
	if err := node.Lock(name).Revoke(t.Context(), held.Token()); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the holder knows of the revocation", func() bool {
		return errors.Is(context.Cause(held.Context()), client.ErrRevoked)
	})
}

func TestHeldSlotsLeaveRoomForWatches(t *testing.T) {
	_, node, h := oneNode(t)
	h.streams, h.slotStreams = newPlaces(node, 1), newPlaces(node, 2)
	addr, _ := startServer(t, h)
	c, s := quietSession(t, addr)

	var held []client.Held
	for i := range 4 {
		held = append(held, holdLock(t, s, fmt.Sprint(i)))
	}
	wait.Until(t, "each lock has a stream", func() bool { return h.slotStreams.len() == 2 && h.sharedSlotStreams.len() == 2 })

	for _, err := range c.Watch(t.Context(), "k", 0) {
		if err != nil {
			t.Errorf("watching keys: %v", err)
		}
		break
	}

	// A member on a shared connection learns its position.
	first, err := node.Group("g").Join(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	second, err := s.Join(t.Context(), "g", client.JoinOptions{})
	if err = errors.Join(err, first.Leave(t.Context())); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the member leads", func() bool { return second.Position() == 0 })

	for i := range held {
		revokeAndWait(t, node, fmt.Sprint(i), held[i])
	}
	wait.Until(t, "only the member has a stream", func() bool { return h.slotStreams.len()+h.sharedSlotStreams.len() == 1 })
}

package transport

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
)

// slowConn is a connection whose round trips end when the test closes done.
type slowConn struct {
	oneClass
	done chan struct{}
}

func (c slowConn) Flush() <-chan struct{} { return c.done }

func TestSendAwaitsFirstRoundTrip(t *testing.T) {
	for _, tt := range []struct {
		name   string
		event  func(c *fakeConn, roundTrip chan struct{})
		accept bool
	}{
		{"the peer runs", func(_ *fakeConn, roundTrip chan struct{}) { close(roundTrip) }, true},
		{"the peer drains", func(c *fakeConn, roundTrip chan struct{}) {
			c.deliver(kindError, 0, uint32(statusClosing), "")
			close(roundTrip)
		}, false},
		{"the peer closes", func(c *fakeConn, _ chan struct{}) { c.Closed(ErrClosed) }, false},
		{"the peer is silent", func(*fakeConn, chan struct{}) {}, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			runVirtual(t, Config{}, func(t *testing.T, h *harness) {
				c, roundTrip := &fakeConn{}, make(chan struct{})
				c.Receiver = h.engine.setup.OnOpen(slowConn{oneClass{c}, roundTrip}, Remote{Identity: Identity{"bravo", 8}, Dialed: true})
				time.AfterFunc(time.Millisecond, func() { tt.event(c, roundTrip) })

				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				err := h.Send(ctx, "bravo", "note", nil, FailFast())
				if sent := slices.Contains(c.kinds(t), kindSend); sent != tt.accept || sent != (err == nil) {
					t.Errorf("sent %v, with the error %v", sent, err)
				}
				if err != nil && (!errors.Is(err, ErrUnreachable) || outcome.Of(err) != outcome.NotDone) {
					t.Error(err)
				}
			})
		})
	}
}

// The engine answers the peer's Flush as soon as the announcement is processed. A message that is
// queued after that answer is lost.
func TestAnnouncementOfDrainAwaitsSendInProgress(t *testing.T) {
	h := newHarness(t, Config{})
	processed := make(chan struct{})
	h.dialed.setOnSend(func(kind) {
		go func() {
			h.dialed.deliver(kindError, 0, uint32(statusClosing), "")
			close(processed)
		}()
		select {
		case <-processed:
			t.Error("the announcement has overtaken an accepted message")
		case <-time.After(50 * time.Millisecond):
		}
	})

	if err := h.Send(t.Context(), "bravo", "note", nil); err != nil {
		t.Fatal(err)
	}
	<-processed
}

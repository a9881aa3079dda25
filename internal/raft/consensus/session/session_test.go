package session

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/raft/state"
)

// soundHost is a replica without a problem.
type soundHost struct{ Host }

func (soundHost) Lateness() string { return "" }
func (soundHost) Problem() string  { return "" }

// A suspend that ends just before the deadline of a short session leaves the grace to notice it.
func TestShortSessionAfterSuspend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slept atomic.Int64
		origin := time.Now()
		c := NewManager(t.Context(), Config{
			Clock: func() time.Duration { return time.Since(origin) + time.Duration(slept.Load()) },
			Log:   slog.New(slog.DiscardHandler),
			Grace: 125 * time.Millisecond,
		}, soundHost{})

		s := c.newSession(1, time.Second)
		s.renewed(0, s.TTL)
		go s.endAtDeadline()
		time.Sleep(10 * time.Millisecond)
		slept.Store(int64(840 * time.Millisecond))

		<-s.Context().Done()
		if now := c.cfg.Clock(); now >= Shortest(s.TTL) {
			t.Errorf("it has ended after %v", now)
		}
	})
}

func TestEndedSessionLeavesNoHandle(t *testing.T) {
	all := NewManager(t.Context(), Config{}, soundHost{})
	s := all.clientHandle(state.Session{ID: 7})
	if all.Ended([]uint64{7}); len(all.clients) != 0 || s.Context().Err() == nil {
		t.Errorf("%d handles are left, and the context has the error %v", len(all.clients), s.Context().Err())
	}
}

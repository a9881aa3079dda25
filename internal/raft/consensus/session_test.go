package consensus

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/consensus/session"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kithtest/memdisk"
)

// startSingleInBubble starts a cluster of one in virtual time.
func startSingleInBubble(t *testing.T) *member {
	origin := time.Now()
	return startSingle(t, memdisk.New(), func() time.Duration { return time.Since(origin) }, 5*time.Second, slog.New(slog.DiscardHandler))
}

func (c *core) hasSession(id uint64) (ok bool) {
	c.View(func(m *state.Machine) { _, ok = m.Session(id) })
	return ok
}

// A client's session lasts while it is renewed, and its TTL longer. Then the client gets another
// one.
func TestClientSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ttl = 2 * time.Second
		r := startSingleInBubble(t)
		s, err := r.ClientSession(t.Context(), "client", ttl)
		if err != nil {
			t.Fatal(err)
		}
		if again, err := r.ClientSession(t.Context(), "client", time.Hour); err != nil || again != s || again.TTL != ttl {
			t.Errorf("the second call returned %+v, %v; want the same session", again, err)
		}
		other, err := r.ClientSession(t.Context(), "other", ttl)
		if err != nil || other.ID == s.ID {
			t.Errorf("another client gets %+v, %v", other, err)
		}
		for range 10 {
			time.Sleep(ttl * 3 / 4)
			if err := s.Renew(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		if other.Context().Err() == nil || r.hasSession(other.ID) {
			t.Error("a session that was not renewed is still open")
		}
		if cause := context.Cause(other.Context()); !errors.Is(cause, outcome.ErrSessionEnded) {
			t.Errorf("the cause of its context is %v", cause)
		}
		before := time.Now()
		if err := s.Renew(t.Context()); err != nil {
			t.Fatal(err)
		}
		<-s.Context().Done()
		if took := time.Since(before); took < session.Longest(ttl) || took > session.Longest(ttl)+3*timeouts.Tick {
			t.Errorf("the session ended %v after its last renewal, its TTL is %v", took, ttl)
		}
		err = s.Renew(t.Context())
		if !errors.Is(err, outcome.ErrSessionEnded) || outcome.Of(err) != outcome.NotDone {
			t.Errorf("renewing it after its end: %v", err)
		}
		next, err := r.ClientSession(t.Context(), "client", ttl)
		if err != nil || next.ID == s.ID || next.Context().Err() != nil {
			t.Errorf("the next one is %+v, %v", next, err)
		}
	})
}

// End ends the context first, and may be called twice. If the cluster did not receive it, the
// client gets the same session again.
func TestEndClientSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startSingleInBubble(t)
		s, err := r.ClientSession(t.Context(), "client", time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		gone, cancel := context.WithCancel(t.Context())
		cancel()
		if err := s.End(gone); !errors.Is(err, context.Canceled) || s.Context().Err() == nil || !r.hasSession(s.ID) {
			t.Errorf("%v", err)
		}
		again, err := r.ClientSession(t.Context(), "client", time.Minute)
		if err != nil || again.ID != s.ID || again.Context().Err() != nil {
			t.Fatalf("%+v, %v", again, err)
		}
		for range 2 {
			if err := again.End(t.Context()); err != nil {
				t.Error(err)
			}
		}
		if r.hasSession(s.ID) || again.Context().Err() == nil {
			t.Error("the session is still open")
		}
	})
}

func TestClientSessionRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startSingleInBubble(t)
		for client, ttl := range map[string]time.Duration{"": time.Minute, "short": time.Millisecond, "negative": -time.Second, "odd\xff": time.Minute} {
			if s, err := r.ClientSession(t.Context(), client, ttl); err == nil || outcome.Of(err) != outcome.NotDone {
				t.Errorf("%q with %v: %v, %v", client, ttl, s, err)
			}
		}
		_, err := r.Propose(t.Context(), &statepb.Command{Op: &statepb.Command_SetLimits{SetLimits: &statepb.SetLimits{Limits: &statepb.Limits{Sessions: 1}}}})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := r.ClientSession(t.Context(), "one", time.Minute); err != nil {
			t.Fatal(err)
		}
		if _, err := r.ClientSession(t.Context(), "two", time.Minute); !errors.Is(err, outcome.ErrOverloaded) {
			t.Errorf("one too many: %v", err)
		}
		closeMember(r)
		if _, err := r.ClientSession(t.Context(), "one", time.Minute); !errors.Is(err, outcome.ErrClosed) {
			t.Errorf("after Close: %v", err)
		}
	})
}

// After EndSession a node opens no other session: nothing would end it.
func TestNoSessionAfterEndSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startSingleInBubble(t)
		s, err := r.Session(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if err := r.EndSession(t.Context()); err != nil {
				t.Error(err)
			}
		}
		if r.hasSession(s.ID) || s.Context().Err() == nil {
			t.Error("the session is still open")
		}
		if of, err := r.ClientSession(t.Context(), "client", time.Minute); err != nil || of.End(t.Context()) != nil {
			t.Errorf("a client's: %v", err)
		}
		next, err := r.Session(t.Context())
		if !errors.Is(err, outcome.ErrClosed) || outcome.Of(err) != outcome.NotDone {
			t.Errorf("the next one: %v, %v", next, err)
		}
		r.View(func(m *state.Machine) {
			for s := range m.Sessions() {
				t.Errorf("session %d is open", s.ID)
			}
		})
	})
}

// Ending a session at the moment of its expiry is no error.
func TestEndRacesExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startSingleInBubble(t)
		const ttl = time.Second
		for early := -3 * timeouts.Tick; early <= 3*timeouts.Tick; early += timeouts.Tick / 5 {
			s, err := r.ClientSession(t.Context(), "client", ttl)
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(session.Longest(ttl) - early)
			if err := s.End(t.Context()); err != nil {
				t.Errorf("ended %v before its deadline: %v", early, err)
			}
			if r.hasSession(s.ID) || s.Context().Err() == nil {
				t.Errorf("ended %v before its deadline, and still open", early)
			}
		}
	})
}

// A session that took more than its TTL to open is usable.
func TestSessionOpensSlowly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestLeader(t)
		defer closeMember(c.member)
		c.acknowledge() // its registration as a proposer
		lasts := session.Shortest(c.cfg.SessionTTL) - c.cfg.SessionGrace
		alive := func(until time.Time) {
			for time.Now().Before(until) {
				c.receive(message(pb.MsgHeartbeatResp, 2, c.term)) // it still leads, and nothing is committed
				time.Sleep(timeouts.Tick)
			}
		}
		opened := make(chan *Session, 1)
		began := time.Now()
		go func() {
			s, err := c.Session(t.Context())
			if err != nil {
				t.Error(err)
			}
			opened <- s
		}()
		alive(began.Add(2 * lasts))
		c.acknowledge()
		c.confirmRounds()
		s := <-opened
		if s == nil {
			return
		}
		for time.Since(began) < 4*lasts {
			c.confirmRounds()
		}
		if err := s.Context().Err(); err != nil {
			t.Errorf("it ended although renewals were confirmed at once: %v", context.Cause(s.Context()))
		}
	})
}

// A session ends for its holder by the boot-time clock, also if the machine was suspended and Go's
// timers did not run (S11).
func TestSessionAfterSuspend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slept atomic.Int64
		origin := time.Now()
		clock := func() time.Duration { return time.Since(origin) + time.Duration(slept.Load()) }
		r := startSingle(t, memdisk.New(), clock, time.Hour, slog.New(slog.DiscardHandler))
		s, err := r.Session(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		synctest.Sleep(time.Second)
		slept.Store(int64(3 * time.Hour)) // suspended
		r.sessions.Poll()                 // a renewal is the first to look at the clock
		synctest.Wait()
		if again, err := r.Session(t.Context()); err == nil && again == s {
			t.Error("Session still returns a session whose deadline passed hours ago")
		}
		time.Sleep(2 * time.Second)
		if s.Context().Err() == nil {
			t.Error("the session is still valid two seconds after the machine has resumed")
		}
	})
}

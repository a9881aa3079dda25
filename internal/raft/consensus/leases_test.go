package consensus

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/raft/consensus/session"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// A leader confirms a renewal only after a majority has confirmed it in the same term (S11), and
// not while the session ends.
func TestRenewalsInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestLeader(t)
		id := c.openSession(7)
		deadline := func() (at time.Duration) {
			t.Helper()
			inLoop(t, c.member, func() { at = c.leader.leases.Deadline(id) })
			if at == 0 {
				t.Fatalf("no lease; leader %d, termCommitted %v", c.lead, c.isEstablishedLeader())
			}
			return at
		}
		renew := func() {
			inLoop(t, c.member, func() { c.leader.renew(2, c.clock(), session.Requests([]session.Renewal{{Session: id, Nonce: 1}})) })
		}
		time.Sleep(2 * timeouts.Tick) // new sessions get a lease with the next tick
		first := deadline()
		time.Sleep(time.Second / 4)
		renew()
		if deadline() != first {
			t.Error("confirmed without a majority")
		}
		c.depose()
		c.elect()
		again := deadline()
		if again <= first {
			t.Errorf("the deadline with a new leader is %v, it was %v", again, first)
		}
		c.confirmRounds()
		if deadline() != again {
			t.Error("confirmed in another term")
		}
		renew()
		c.confirmRounds()
		renewed := deadline()
		if renewed <= again {
			t.Error("not confirmed by the leader")
		}
		renew()
		inLoop(t, c.member, func() { c.leader.leases.End(id, "") })
		c.confirmRounds()
		if deadline() != renewed {
			t.Error("confirmed while the session ends")
		}
	})
}

// The leader and one of three voters are a majority, if both are in the same term (S11).
func TestRenewalWithoutReadRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestLeader(t)
		id := c.openSession(7)
		time.Sleep(2 * timeouts.Tick)

		for _, test := range []struct {
			name             string
			from, termsAhead uint64
			ttl              time.Duration
			want             bool // the lease has an hour left
		}{
			{"a voter in a later term", 2, 1, time.Hour, false},
			{"the leader itself", c.id, 0, time.Hour, false},
			{"an observer", state.ObserverID(1), 0, time.Hour, false},
			{"a voter in this term", 2, 0, time.Hour, true},
			{"the same with a shorter TTL", 2, 0, time.Second, true},
		} {
			inLoop(t, c.member, func() {
				request := session.Request{Session: id, TTL: test.ttl, Term: c.term + test.termsAhead}
				c.leader.renew(test.from, c.clock(), session.Requests(request.Values()))
				if left := c.leader.leases.Deadline(id) - c.clock(); left >= time.Hour != test.want {
					t.Errorf("%s: the lease has %v left", test.name, left)
				}
			})
		}
	})
}

// A new leader keeps a renewal until it has committed an entry, and then asks a majority (S11).
func TestRenewalBeforeFirstCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestLeader(t)
		id := c.openSession(7)
		renewed := func() (ok bool) {
			inLoop(t, c.member, func() { ok = c.leader.leases.Deadline(id)-c.clock() >= time.Hour })
			return ok
		}

		c.depose()
		c.win()
		inLoop(t, c.member, func() {
			c.leader.renew(2, c.clock(), []session.Request{{Session: id, TTL: time.Hour, Term: c.term}})
		})
		if c.acknowledge(); renewed() {
			t.Error("confirmed without a round")
		}
		if c.confirmRounds(); !renewed() {
			t.Error("not confirmed after the round")
		}
	})
}

// A tick of the leader does not take longer if there are many sessions.
func BenchmarkIdleSessions(b *testing.B) {
	for _, n := range []int{0, 1000, 100_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			m := newMember(newCore(Config{Self: 1, Clock: func() time.Duration { return time.Minute }}))
			m.machine = machineWithSessions(b, n)
			r := newLeader(m)
			r.beginLeading()
			for s := range m.machine.Sessions() {
				if r.leases.Deadline(s.ID) == 0 {
					b.Fatalf("session %d has no lease", s.ID)
				}
			}
			b.ReportAllocs()
			for b.Loop() {
				r.expireSessions()
			}
		})
	}
}

// machineWithSessions returns a machine with n clients' sessions.
func machineWithSessions(b *testing.B, n int) *state.Machine {
	c := clusterOf(1)
	c.Limits = &statepb.Limits{Sessions: 1 << 20}
	m, err := state.Bootstrap(c, 1, 1)
	if err != nil {
		b.Fatal(err)
	}
	apply := func(batch *statepb.Batch) {
		data, err := (&statepb.Entry{Term: 1, Batches: []*statepb.Batch{batch}}).MarshalVT()
		if err == nil {
			_, err = m.Apply(m.Index()+1, 1, data)
		}
		if err != nil {
			b.Fatal(err)
		}
	}
	apply(&statepb.Batch{Registration: &statepb.Registration{Member: 1, Incarnation: 1}})
	proposer := m.Index()
	for seq := range uint64(n) {
		apply(&statepb.Batch{Proposer: proposer, Low: seq, Commands: []*statepb.Command{{Seq: seq, Op: &statepb.Command_OpenSession{
			OpenSession: &statepb.OpenSession{Member: 1, Client: fmt.Sprint(seq), TtlMs: 24 * 3600 * 1000},
		}}}})
	}
	return m
}

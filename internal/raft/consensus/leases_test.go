package consensus

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/testutil/bubble"
)

// Each session expires once, when its deadline has passed.
func TestLeasesModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var ls leases
		model := make(map[uint64]time.Duration)
		ending := make(map[uint64]bool)
		var now time.Duration
		some := func() uint64 {
			if len(model) == 0 {
				return 0
			}
			return rapid.SampledFrom(slices.Sorted(maps.Keys(model))).Draw(t, "session")
		}
		t.Repeat(map[string]func(*rapid.T){
			"open": func(t *rapid.T) {
				ttl := rapid.SampledFrom([]time.Duration{time.Second, 5 * time.Second, time.Hour}).Draw(t, "ttl")
				id := ls.newest + 1
				ls.add(id, ttl, now+ttl)
				model[id] = now + ttl
			},
			"renew": func(t *rapid.T) {
				id := some()
				if l := ls.sessions[id]; l != nil && !l.ending {
					l.deadline = max(l.deadline, now+l.ttl)
					model[id] = max(model[id], now+l.ttl)
				}
			},
			"end": func(t *rapid.T) {
				id := some()
				ls.remove([]uint64{id, id + 1000})
				delete(model, id)
				delete(ending, id)
			},
			"crash": func(t *rapid.T) {
				if id := some(); id != 0 {
					ls.end(id)
					ending[id] = true
				}
			},
			"expire": func(t *rapid.T) {
				now += time.Duration(rapid.IntRange(0, 3000).Draw(t, "ms")) * time.Millisecond
				want := make(map[uint64]bool)
				for id, deadline := range model {
					if now > deadline && !ending[id] {
						want[id] = true
					}
				}
				got := make(map[uint64]bool)
				for _, id := range ls.expired(now) {
					got[id], ending[id] = true, true
					ls.end(id)
				}
				if !maps.Equal(got, want) {
					t.Fatalf("overdue at %v: %v, want %v", now, got, want)
				}
			},
			"": func(t *rapid.T) {
				if len(ls.sessions) != len(model) {
					t.Fatalf("%d leases, %d sessions", len(ls.sessions), len(model))
				}
				for id, l := range ls.sessions {
					if l.deadline != model[id] || l.ending != ending[id] {
						t.Fatalf("lease %+v of session %d, its deadline is %v", l, id, model[id])
					}
				}
				if proposed := len(slices.Compact(slices.Sorted(slices.Values(ls.ending)))); proposed != len(ls.ending) {
					t.Fatalf("proposed twice: %v", ls.ending)
				}
			},
		})
	})
}

// A leader confirms a renewal only after a majority has confirmed it in the same term (S11), and
// not while the session ends.
func TestRenewalsInFlight(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newTestLeader(t)
		id := c.openSession(7)
		deadline := func() (at time.Duration) {
			t.Helper()
			inLoop(t, c.member, func() {
				if l := c.leader.leases.sessions[id]; l != nil {
					at = l.deadline
				}
			})
			if at == 0 {
				t.Fatalf("no lease; leader %d, termCommitted %v", c.lead, c.isEstablishedLeader())
			}
			return at
		}
		renew := func() {
			inLoop(t, c.member, func() { c.leader.renew(2, c.clock(), []renewal{{Session: id, Nonce: 1}}) })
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
		inLoop(t, c.member, func() { c.leader.leases.end(id) })
		c.confirmRounds()
		if deadline() != renewed {
			t.Error("confirmed while the session ends")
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
			if len(r.leases.sessions) != n {
				b.Fatalf("%d leases", len(r.leases.sessions))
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

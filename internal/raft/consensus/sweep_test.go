package consensus

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kithtest/memdisk"
	"github.com/kith-go/kith/kithtest/memnet"
)

// expiringKeys are enough for 40 entries, and more than the history holds.
const expiringKeys = 40_000

// startExpiry starts three voters with keys that all expire at the time that it returns. "a" leads.
func startExpiry(t *testing.T) (*env, time.Time) {
	const perTxn = 100
	e := newEnv(t)
	e.configure = func(cfg *Config) { cfg.SegmentBytes, cfg.SnapshotBytes = 8<<20, 8<<20 }
	e.change("start", []string{"3"})
	e.campaign("a")

	end := time.Now().Add(5 * time.Second)
	for i := range expiringKeys / perTxn {
		txn := new(statepb.Txn)
		for j := range perTxn {
			txn.Then = append(txn.Then, &statepb.Op{Key: fmt.Sprint(i, "/", j), TtlMs: uint64(time.Until(end).Milliseconds())})
		}
		e.commit("a", &statepb.Command{Op: &statepb.Command_Txn{Txn: txn}})
	}
	e.network.SetDefault(memnet.Conditions{Delay: time.Millisecond})
	return e, end
}

// isSwept reports whether a node has deleted all keys with a TTL.
func (e *env) isSwept(name string) (swept bool) {
	e.running(name).View(func(m *state.Machine) {
		_, expires := m.NextExpiry()
		swept = !expires
	})
	return swept
}

func (e *env) slowDisks(fsync time.Duration) {
	for _, n := range e.nodes {
		n.disk.OnOp(func(op memdisk.Op) error {
			if op.Kind == memdisk.Sync {
				time.Sleep(fsync)
			}
			return nil
		})
	}
}

func TestSweepOnSlowDisks(t *testing.T) {
	const fsync = 20 * time.Millisecond
	for name, writes := range map[string]bool{"idle": false, "writes in a row": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e, end := startExpiry(t)
				e.slowDisks(fsync)
				time.Sleep(time.Until(end))

				steps, slow := 0, 0
				for ; !e.isSwept("b"); steps++ {
					began := time.Now()
					if writes {
						e.commit("b", put("key", "value"))
					} else {
						time.Sleep(fsync)
					}
					if time.Since(began) > fsync*3/2 {
						slow++
					}
				}

				// The entry of a tick can come between two writes.
				if 2*slow >= steps {
					t.Errorf("%d of %d writes have waited for a second fsync", slow, steps)
				}
				// With one entry for each fsync, it would take 40 of them.
				if took := time.Since(end); took > 30*fsync {
					t.Errorf("the keys were gone after %v", took)
				}
			})
		})
	}
}

// A caller waits until all entries of its fsync are applied. That takes no virtual time, so the test
// counts them.
func TestFewSweepsFollowAWrite(t *testing.T) {
	const fsync, perSweep = 40 * time.Millisecond, time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		e, end := startExpiry(t)
		e.slowDisks(fsync)
		time.Sleep(time.Until(end))

		for !e.isSwept("a") {
			key := fmt.Sprint(time.Now().UnixNano())
			e.commit("a", put(key, "value"))
			e.running("a").View(func(m *state.Machine) {
				written, _ := m.Get(key)
				sweeps := m.Revision() - written.Revision // each has one revision
				if wait := time.Duration(sweeps) * perSweep; wait > fsync/10 {
					t.Errorf("a write has waited for %d sweeps", sweeps)
				}
			})
		}
	})
}

// The queue releases the batches of its oldest entry whenever an entry is applied. If it did not count
// sweeps, they would release the batches of later writes, and the window would admit too much.
func TestQueueCountsSweeps(t *testing.T) {
	const fsync = 20 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		e, end := startExpiry(t)
		e.slowDisks(fsync)
		for time.Now().Before(end) { // the leader adds sweeps once it has measured slow fsyncs
			e.commit("a", put("key", "value"))
		}

		m := e.member("a")
		for ; !e.isSwept("a"); time.Sleep(fsync / 4) {
			var inFlight, counted int
			inPass(t, m, func() { inFlight, counted = m.leader.inFlight, len(m.leader.queue.entries) })
			if counted != inFlight {
				t.Fatalf("the queue counts %d of %d entries in flight", counted, inFlight)
			}
		}
	})
}

// A program reads, works for a while, and commits unless a key with the prefix has changed. None does.
func TestPrefixConditionHoldsInSweep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, end := startExpiry(t)
		time.Sleep(time.Until(end) - time.Second)

		for !e.isSwept("b") {
			unchanged := &statepb.Condition{Test: statepb.Condition_PREFIX_UNCHANGED, Name: "seat/"}
			e.running("b").View(func(m *state.Machine) { unchanged.Revision = m.Revision() })
			time.Sleep(500 * time.Millisecond)

			book := put("seat/1", "taken")
			book.GetTxn().Conditions = []*statepb.Condition{unchanged}
			e.commit("b", book)
		}
	})
}

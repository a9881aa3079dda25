package replica_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/raft/draining"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/replica"
)

// some returns the kinds with these names, in this order.
func some(names ...string) (chosen []kind) {
	for _, name := range names {
		chosen = append(chosen, kinds[slices.IndexFunc(kinds, func(k kind) bool { return k.name == name })])
	}
	return chosen
}

// want waits, and checks the nodes of each kind of work by their initials, as in "a abc".
func (s *shop) want(after time.Duration, want string) {
	s.t.Helper()
	time.Sleep(after)

	var got []string
	for _, w := range s.work {
		var initials strings.Builder
		for _, name := range w.nodes() {
			initials.WriteByte(name[0])
		}
		got = append(got, initials.String())
	}
	if strings.Join(got, " ") != want {
		s.t.Errorf("the work runs on %q, want %q; drains: %+v", got, want, s.witness().Status().Drains)
	}
}

func (w *workload) started() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.starts
}

func TestDrainOutlastsRestart(t *testing.T) {
	long.Test(t)
	withShop(t, 3, some("Lead by PID", "shards"), func(s *shop) {
		s.drain("alpha")
		s.want(10*time.Second, "b bc")

		s.Leave("alpha")
		if d := s.drainOf("alpha"); !d.Has(kithtype.DrainMaintenance) || d.Confirmed() {
			t.Errorf("the drain of the stopped node is %+v", d)
		}
		leaders, shards := s.work[0].started(), s.work[1].started()
		s.Restart("alpha")
		s.want(time.Minute, "b bc")
		if s.work[0].started() != leaders || s.work[1].started() != shards {
			t.Error("the restart of a drained node has moved work")
		}

		s.wantReady("alpha", false)
		s.check(s.Node("alpha").Duties().CheckReady(context.Background())) // systemd may go on with a roll-out

		s.undrain("alpha")
		s.want(time.Minute, "a abc")
	})
}

func TestDrainedNodeTakesOverFromTheLastFitOne(t *testing.T) {
	withShop(t, 3, some("Lead by PID", "shards"), func(s *shop) {
		s.drain("alpha")
		s.drain("charlie")
		s.want(10*time.Second, "b b")
		s.Leave("bravo")
		s.want(10*time.Second, "c ac")
		s.Restart("bravo")
		s.want(30*time.Second, "b b")
	})
}

func TestDrainChecksTheName(t *testing.T) {
	virtual(t, 1, func(t *testing.T, c *cluster) {
		for _, change := range []func(context.Context, string) error{c.Node("alpha").Drain, c.Node("alpha").Undrain} {
			for _, name := range []string{"", "zulu"} {
				if err := change(t.Context(), name); !errors.Is(err, kv.ErrInvalid) || kith.OutcomeOf(err) != kith.NotDone {
					t.Errorf("the error for %q is %v", name, err)
				}
			}
		}
	})
}

func TestDrainAtFullQuota(t *testing.T) {
	withShop(t, 3, some("Lead", "shards"), func(s *shop) {
		ctx, node := context.Background(), s.witness()
		s.check(node.SetLimits(ctx, kith.Limits{StateBytes: 2 << 20}))
		for i, size := 0, 1<<18; size > 0; i++ {
			if _, err := node.KV().Set(ctx, fmt.Sprint("ballast/", i), make([]byte, size)); err != nil {
				size /= 2
			}
		}

		s.drain("alpha")
		s.want(10*time.Second, "b bc")
		s.undrain("alpha")
		s.want(30*time.Second, "b abc")
	})
}

func TestDrainKeepsTheOperatorsMarkOfShards(t *testing.T) {
	withShop(t, 3, some("shards"), func(s *shop) {
		s.drain("alpha")
		s.want(5*time.Second, "bc")
		s.check(s.witness().DrainShards(context.Background(), "alpha"))
		s.undrain("alpha")
		s.want(30*time.Second, "bc")
	})
}

func TestDrainEndsWithTheRemoval(t *testing.T) {
	withShop(t, 4, nil, func(s *shop) {
		s.drain("alpha")
		s.check(s.remove(context.Background(), "alpha"))
		s.Await("the end of the drain", func() bool { return !s.drainOf("alpha").Active() })
	})
}

func TestNodeThatHasNeverPassedGetsNoWork(t *testing.T) {
	long.Test(t)
	for _, fault := range []string{"fails", hangs} {
		t.Run(fault, func(t *testing.T) {
			withShop(t, 3, some("Lead by PID", "shards"), func(s *shop) {
				s.Leave("alpha")
				s.want(10*time.Second, "b bc")
				s.sick.Store("alpha", fault)
				leaders, shards := s.work[0].started(), s.work[1].started()
				s.Restart("alpha")
				s.want(time.Minute, "b bc")
				if s.work[0].started() != leaders || s.work[1].started() != shards {
					t.Error("the start of a broken node has moved work")
				}

				s.Leave("bravo")
				s.want(10*time.Second, "c c")
			})
		})
	}
}

func TestSharedFaultMovesOnlyLeaders(t *testing.T) {
	long.Test(t)
	withShop(t, 3, some("Lead by PID", "shards", "services"), func(s *shop) {
		shards := s.work[1].started()
		for _, name := range []string{"alpha", "bravo"} {
			s.sick.Store(name, true)
			time.Sleep(2 * time.Second)
		}
		s.want(time.Minute, "c abc abc")

		s.sick.Store("charlie", true)
		s.want(time.Minute, "c abc abc")

		for _, name := range []string{"alpha", "bravo", "charlie"} {
			s.sick.Delete(name)
			time.Sleep(500 * time.Millisecond)
		}
		s.want(2*time.Minute, "a abc abc")
		if more := s.work[1].started() - shards; more > 0 {
			t.Errorf("%d shards have moved", more)
		}
	})
}

func TestFlappingCheckMovesFewLeaders(t *testing.T) {
	long.Test(t)
	withShop(t, 3, some("Lead by PID"), func(s *shop) {
		for range 10 {
			s.sick.Store("alpha", true)
			time.Sleep(10 * time.Second)
			s.sick.Clear()
			time.Sleep(50 * time.Second)
		}
		if starts := s.work[0].started(); starts > 4 {
			t.Errorf("ten failures have started %d leaders", starts)
		}
	})
}

// leaders is a group with several leaders, which record their positions.
func leaders(n int, options ...group.Option) []kind {
	return []kind{{name: "leaders", add: func(w *workload, r *replica.Replica) {
		r.Lead(r.Node().Group("db", options...), n, func(ctx context.Context) error {
			w.mu.Lock()
			w.starts++
			w.mu.Unlock()

			defer w.memo.Delete(r.Node().Name())
			for position := range group.MemberOf(ctx).WatchPosition(ctx) {
				w.memo.Store(r.Node().Name(), position)
			}
			return nil
		})
	}, where: func(w *workload) []string {
		nodes := slices.Repeat([]string{"-"}, n)
		for name, position := range w.memo.Range {
			nodes[position.(int)] = name.(string)
		}
		return nodes
	}}}
}

func TestLeadersReturnToTheOrderOfTheirPIDs(t *testing.T) {
	long.Test(t)
	for n := 1; n <= 3; n++ {
		withShop(t, 4, leaders(n, group.ByPID(n), group.Preempt(5*time.Second)), func(s *shop) {
			s.Leave("alpha")
			s.want(5*time.Second, "bcd"[:n])

			before := s.work[0].started()
			s.Restart("alpha")
			s.want(time.Minute, "abc"[:n])
			if starts := s.work[0].started() - before; starts != n {
				t.Errorf("%d leaders: %d have started", n, starts)
			}
		})
	}
}

func TestDrainingLeadersGiveWay(t *testing.T) {
	long.Test(t)
	for name, c := range map[string]struct {
		nodes, leaders int
		options        []group.Option
		during, after  string
		starts         int
	}{
		"a spare":             {4, 3, nil, "bcd", "bcd", 1},
		"no spare":            {3, 3, nil, "bca", "bca", 1},
		"by PID":              {3, 2, []group.Option{group.ByPID(2), group.Preempt(5 * time.Second)}, "bc", "ab", 1},
		"by PID and no spare": {3, 3, []group.Option{group.ByPID(3), group.Preempt(5 * time.Second)}, "bca", "abc", 1},
	} {
		t.Run(name, func(t *testing.T) {
			withShop(t, c.nodes, leaders(c.leaders, c.options...), func(s *shop) {
				before := s.work[0].started()
				s.drain("alpha")
				s.want(30*time.Second, c.during)
				if starts := s.work[0].started() - before; starts != c.starts {
					t.Errorf("%d leaders have started", starts)
				}

				s.undrain("alpha")
				s.want(time.Minute, c.after)
			})
		})
	}
}

func TestDrainLeavesLocksAndPlainMembersAlone(t *testing.T) {
	withShop(t, 3, nil, func(s *shop) {
		ctx := context.Background()
		held, err := s.Node("alpha").Lock("l").Acquire(ctx)
		s.check(err)
		member, err := s.Node("alpha").Group("g").Join(ctx)
		s.check(err)
		_, err = s.Node("bravo").Group("g").Join(ctx)
		s.check(err)

		s.drain("alpha")
		s.awaitHandOver("alpha")
		time.Sleep(10 * time.Second)
		if held.Context().Err() != nil || !member.Leading(1) {
			t.Error("the drain has taken a lock or a position")
		}
	})
}

// The plain member does not give way, and it would be no better as the leader.
func TestDrainEndsAheadOfADrainingPlainMember(t *testing.T) {
	withShop(t, 3, some("Lead"), func(s *shop) {
		s.Leave("charlie")
		plain, err := s.Node("bravo").Group("plain").Join(context.Background(), group.Name("plain"))
		s.check(err)
		s.Restart("charlie")
		time.Sleep(20 * time.Second)

		s.drain("bravo")
		s.awaitHandOver("bravo")
		s.drain("alpha")
		s.awaitHandOver("alpha")
		s.want(0, "a")

		s.check(plain.Leave(context.Background()))
		s.want(5*time.Second, "c")
	})
}

// Checks run, but cause no write and leave no key, also after a drain has ended.
func TestClusterWithoutDrainsDoesNoWorkForThem(t *testing.T) {
	withShop(t, 3, some("Lead", "Lead by PID", "services"), func(s *shop) {
		wantIdle := func() {
			look := func() (revision uint64) {
				s.check(s.witness().Sys().View(func(m *state.Machine) {
					for item := range m.Range("kith/drain", "") {
						t.Errorf("the key %s exists", item.Key)
					}
					revision = m.Revision()
				}))
				return revision
			}

			var asked atomic.Int64
			defer s.Node("alpha").Duties().Drain.AddWork(func(kith.Drain) []string { asked.Add(1); return nil })()
			_, changed := s.Node("alpha").Duties().Drain.Status()

			before := look()
			select {
			case <-changed:
				t.Error("the work was woken")
			case <-time.After(time.Minute):
			}
			if after := look(); after != before || asked.Load() > 0 {
				t.Errorf("%d writes, and %d questions about work", after-before, asked.Load())
			}
		}

		wantIdle()
		s.sick.Store("charlie", true)
		time.Sleep(10 * time.Second)
		s.sick.Clear()
		time.Sleep(40 * time.Second)
		wantIdle()
	})
}

// A tool that lists only ready nodes must get the time to list a node again.
func TestOmittedNodeDrainsOnlyWhenItsRemovalIsDue(t *testing.T) {
	long.Test(t)
	withShop(t, 4, some("Lead", "shards"), func(s *shop) {
		s.omit("alpha")
		s.want(85*time.Second, "a abcd")
		s.wantReady("alpha", true)
		s.omit()
		s.want(time.Minute, "a abcd")
	})
}

// withSlowJob runs a function of Accept on delta, which returns that long after it was asked to, or
// when the test is over.
func withSlowJob(t *testing.T, takes time.Duration, test func(*shop, *running)) {
	virtual(t, 4, func(t *testing.T, c *cluster) {
		over := make(chan struct{})
		defer close(over)

		cfg := replica.Config{StopTimeout: 5 * time.Minute, Linger: new(5 * time.Second)}
		r := c.start("delta", cfg, func(_ context.Context, r *replica.Replica) error {
			r.Accept(func(ctx context.Context, stop <-chan struct{}) error {
				<-stop
				select {
				case <-time.After(takes):
				case <-over:
				case <-ctx.Done():
				}
				return nil
			})
			return r.Wait()
		})

		s := &shop{Cluster: c.Cluster, t: t}
		s.cluster.Store(c.Cluster)
		time.Sleep(10 * time.Second)
		test(s, r)
	})
}

func TestHowLongARemovalWaits(t *testing.T) {
	long.Test(t)
	for name, c := range map[string]struct {
		job      time.Duration
		deadline time.Duration
		prepare  func(context.Context, *shop) context.Context
		want     time.Duration
	}{
		"for the linger and the job": {job: 2 * time.Minute, deadline: time.Hour, want: 125 * time.Second},
		"up to the StopTimeout":      {job: time.Hour, deadline: time.Hour, want: 305 * time.Second},
		"within its deadline":        {job: time.Hour, deadline: 90 * time.Second, want: 45 * time.Second},
		"not with force": {job: time.Hour, deadline: time.Hour, prepare: func(ctx context.Context, _ *shop) context.Context {
			return draining.Hurry(ctx)
		}},
		"not for a silent node": {job: time.Hour, deadline: time.Hour, want: time.Second, prepare: func(ctx context.Context, s *shop) context.Context {
			s.Partition([]string{"delta"}, []string{"alpha", "bravo", "charlie"})
			return ctx
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withSlowJob(t, c.job, func(s *shop, _ *running) {
				ctx, cancel := context.WithTimeout(context.Background(), c.deadline)
				defer cancel()
				if c.prepare != nil {
					ctx = c.prepare(ctx, s)
				}

				began := time.Now()
				s.check(s.remove(ctx, "delta"))
				if took := time.Since(began); (took - c.want).Abs() > 1500*time.Millisecond {
					t.Errorf("the removal has taken %v, want %v", took, c.want)
				}
			})
		})
	}
}

func TestClientWaitsForTheWorkOfARemovedNode(t *testing.T) {
	long.Test(t)
	type edit func(context.Context, *client.Client) (client.Peers, error)
	echo := &peers.Peer{Name: "echo", PID: 9, IPAddr: "10.9.9.9", Port: 6000}
	remove := func(ctx context.Context, c *client.Client) (client.Peers, error) { return c.RemovePeer(ctx, "delta") }
	replace := func(ctx context.Context, c *client.Client) (client.Peers, error) {
		return c.SetPeer(ctx, "delta", echo)
	}
	force := func(ctx context.Context, c *client.Client) (client.Peers, error) {
		return c.ForceSetPeer(ctx, "delta", echo)
	}

	for name, c := range map[string]struct {
		edit           edit
		deadline, want time.Duration
	}{
		"a removal":              {edit: remove, want: 125 * time.Second},
		"with a long deadline":   {edit: remove, deadline: time.Hour, want: 125 * time.Second},
		"within its deadline":    {edit: remove, deadline: 90 * time.Second, want: 45 * time.Second},
		"a replacement":          {edit: replace, want: 125 * time.Second},
		"a replacement by force": {edit: force},
	} {
		t.Run(name, func(t *testing.T) {
			withSlowJob(t, 2*time.Minute, func(s *shop, _ *running) {
				s.check(s.withClient(context.Background(), s.witness(), 2033, func(agent *client.Client) {
					ctx, cancel := context.Background(), func() {}
					if c.deadline > 0 {
						ctx, cancel = context.WithTimeout(ctx, c.deadline)
					}
					defer cancel()

					began := time.Now()
					_, err := c.edit(ctx, agent)
					if took := time.Since(began); err != nil || (took-c.want).Abs() > 1500*time.Millisecond {
						t.Errorf("the edit has taken %v, want %v: %v", took, c.want, err)
					}
				}))
			})
		})
	}
}

func TestOmissionWaitsWithoutBlockingOtherEdits(t *testing.T) {
	long.Test(t)
	withSlowJob(t, 4*time.Minute, func(s *shop, r *running) {
		s.omit("delta")
		time.Sleep(2 * time.Minute)
		if d := s.drainOf("delta"); !d.Has(kithtype.DrainOmission) || len(d.Work) != 1 || !strings.Contains(d.Work[0], "Accept") {
			t.Errorf("the drain is %+v", d)
		}

		list := s.Peers().Clone()
		s.check(errors.Join(list.Remove("delta"), list.Update("bravo", func(p *peers.Peer) { p.Description = "west" })))
		for _, node := range s.Nodes() {
			s.check(node.SetPeers(context.Background(), list))
		}
		time.Sleep(5 * time.Second)
		if p, _ := s.witness().Peers().Get("bravo"); p.Description != "west" || !s.isListed("delta") {
			t.Errorf("the list is %v", s.witness().Peers())
		}

		// A new leader waits for the removal anew, and the node keeps draining.
		s.check(s.witness().TransferLeader(context.Background(), ""))
		time.Sleep(5 * time.Minute)
		if s.isListed("delta") || r.node.Context().Err() != nil {
			t.Errorf("delta is listed: %v; its replica has ended: %v", s.isListed("delta"), context.Cause(r.node.Context()))
		}
	})
}

func TestReplicaExitsIfItsNodeStaysAfterAcceptHasStopped(t *testing.T) {
	long.Test(t)
	for name, stay := range map[string]func(*shop){
		"listed again during the wait": func(s *shop) {
			s.omit("delta")
			time.Sleep(110 * time.Second)
			s.omit()
		},
		"listed again after the removal": func(s *shop) {
			s.omit("delta")
			s.awaitRemoval("delta")
			time.Sleep(10 * time.Second)
			s.omit()
		},
		"the removal fails": func(s *shop) {
			ctx, cancel := context.WithCancel(context.Background())
			defer time.AfterFunc(20*time.Second, cancel).Stop()
			if s.remove(ctx, "delta") == nil {
				s.t.Error("the canceled removal has succeeded")
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withSlowJob(t, 40*time.Second, func(s *shop, r *running) {
				stay(s)
				select {
				case <-r.done:
					wantError(t, r.err, "restart the program")
				case <-time.After(2 * time.Minute):
					t.Error("the replica runs on without its function")
				}
			})
		})
	}
}

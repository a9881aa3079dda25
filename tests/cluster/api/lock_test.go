package api_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/tests/sim"
)

// The next waiter gets a lock within milliseconds when the holder's node leaves or crashes, after an election if
// that node led (S12, S15). Without crash detection a crash takes the TTL. These holders never release,
// so a node that leaves gives them the whole grace first; TestStopWaitsForHolders has some that do.
func TestLockHandover(t *testing.T) {
	long.Costly(t)
	const ttl, grace = kith.DefaultSessionTTL, 500 * time.Millisecond
	for _, tc := range []struct {
		holder, end string
		ignore      bool
		least, most time.Duration
	}{
		{"follower", "killed", false, 0, 30 * time.Millisecond},
		{"leader", "killed", false, 0, 120 * time.Millisecond},
		{"follower", "closed", false, 0, 30 * time.Millisecond},
		{"follower", "killed", true, ttl * 4 / 5, ttl * 5 / 4},
		{"leader", "killed", true, ttl * 4 / 5, ttl * 6 / 4},
		{"follower", "leaves", true, grace, grace + 30*time.Millisecond},
		{"leader", "leaves", true, grace, grace + 30*time.Millisecond},
	} {
		t.Run(fmt.Sprint(tc.holder, " ", tc.end, " ", tc.ignore), func(t *testing.T) {
			opts := kithtest.Options{Conditions: sim.LAN, Configure: func(_ string, cfg *kith.Config) { cfg.NoCrashDetection = tc.ignore }}
			kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
				for range 2 {
					sim.AwaitReady(t, c)
					from := sim.NodeByRole(t, c, tc.holder)
					to := sim.OtherNodes(c, from)[0]
					took := handOver(t, from, to, func() {
						switch tc.end {
						case "killed":
							c.Kill(from.Name())
						case "closed":
							from.Close()
						case "leaves":
							c.Leave(from.Name())
						}
					})
					if took < tc.least || took > tc.most {
						t.Errorf("it took %v, want %v to %v", took, tc.least, tc.most)
					}
					c.Kill(to.Name()) // and end its sessions
					c.Restart(to.Name())
					c.Restart(from.Name())
				}
			})
		})
	}
}

// handOver gives a lock, a semaphore, a group membership and a Lead to one node, and makes another wait for them.
// It calls fault, which must end the first node, and returns how long the last handover took. None may happen
// before the context of its former holder has ended.
func handOver(t *testing.T, from, to *kith.Node, fault func()) (took time.Duration) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	held := sim.MustAcquire(t, from, "a")
	both := []*lock.Held{sim.MustAcquire(t, from, "s", lock.Limit(2)), sim.MustAcquire(t, from, "s", lock.Limit(2))}
	member, err := from.Group("g").Join(ctx)
	if err != nil {
		t.Fatal(err)
	}
	leads, out := make(chan context.Context, 1), make(chan error, 2)
	go func() {
		out <- from.Group("led").Lead(ctx, 1, func(ctx context.Context) error { leads <- ctx; <-ctx.Done(); return nil })
	}()
	former := map[string]func() time.Time{
		"lock": sim.RecordEnd(held.Context()), "semaphore": sim.RecordEnd(both[0].Context()), "member": sim.RecordEnd(member.Context()), "lead": sim.RecordEnd(<-leads),
	}
	var mu sync.Mutex // guards got
	got := make(map[string]time.Time)
	note := func(what string, err error) {
		mu.Lock()
		defer mu.Unlock()
		if got[what] = time.Now(); err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
	second, err := to.Group("g").Join(ctx)
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		next, err := to.Lock("a").Acquire(ctx)
		note("lock", err)
		if err == nil && next.Token() <= held.Token() {
			t.Errorf("token %d after %d", next.Token(), held.Token())
		}
	})
	wg.Go(func() { _, err := to.Lock("s", lock.Limit(2)).Acquire(ctx); note("semaphore", err) })
	wg.Go(func() { note("member", second.Wait(ctx, 1)) })
	wg.Go(func() {
		out <- to.Group("led").Lead(ctx, 1, func(context.Context) error { note("lead", nil); return nil })
	})
	time.Sleep(time.Second)
	mu.Lock()
	if len(got) > 0 {
		t.Errorf("granted while the first node ran: %v", got)
	}
	mu.Unlock()
	faultTime := time.Now()
	fault()
	wg.Wait()
	for what, stopped := range former {
		if free := got[what]; !stopped().Before(free) {
			t.Errorf("%s: granted after %v, former context ended after %v", what, free.Sub(faultTime), stopped().Sub(faultTime))
		}
		took = max(took, got[what].Sub(faultTime))
	}
	cancel()
	<-out
	<-out
	return took
}

// A silent node keeps its lock until its TTL has passed. Its context ends before that, and its writes with IfHeld
// fail afterwards (S11).
func TestSilentNodeKeepsLockUntilTTL(t *testing.T) {
	long.Test(t)
	const ttl = kith.DefaultSessionTTL
	for name, fault := range map[string]func(c *kithtest.Cluster, holder string, others []*kith.Node){
		"paused":  func(c *kithtest.Cluster, holder string, _ []*kith.Node) { c.Pause(holder) },
		"cut off": func(c *kithtest.Cluster, holder string, _ []*kith.Node) { c.Partition([]string{holder}) },
		"not heard": func(c *kithtest.Cluster, holder string, others []*kith.Node) {
			for _, n := range others {
				c.Cut(holder, n.Name())
			}
		},
		"not hearing": func(c *kithtest.Cluster, holder string, others []*kith.Node) {
			for _, n := range others {
				c.Cut(n.Name(), holder)
			}
		},
	} {
		for _, role := range []string{"follower", "leader"} {
			t.Run(name+" "+role, func(t *testing.T) {
				kithtest.Virtual(t, 3, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
					sim.AwaitReady(t, c)
					holder := sim.NodeByRole(t, c, role)
					left := sim.OtherNodes(c, holder)
					held := sim.MustAcquire(t, holder, "l")
					stopped := sim.RecordEnd(held.Context())
					waits := sim.AcquireAsync(t, t.Context(), left[0], "l")
					time.Sleep(2 * ttl)
					faultTime := time.Now()
					fault(c, holder.Name(), left)
					next := <-waits
					if next.Err != nil {
						t.Fatal(next.Err)
					}
					free := next.At.Sub(faultTime)
					if !stopped().Before(next.At) || free < ttl*4/5 || free > ttl*6/4 {
						t.Errorf("granted after %v, former context ended after %v, the TTL is %v", free, stopped().Sub(faultTime), ttl)
					}
					if cause := context.Cause(held.Context()); !errors.Is(cause, kith.ErrSessionEnded) {
						t.Errorf("the holder's context ended with %v", cause)
					}
					if _, err := left[0].KV().Set(t.Context(), "guarded", []byte("next"), kv.IfHeld(next.Held)); err != nil {
						t.Error(err)
					}
					late := make(chan error, 1)
					go func() { // the node may still be paused
						_, err := holder.KV().Set(t.Context(), "guarded", []byte("late"), kv.IfHeld(held))
						late <- err
					}()
					time.Sleep(time.Second)
					c.Heal()
					c.Resume(holder.Name())
					sim.CheckError(t, "late write", <-late, kith.NotDone, kv.ErrNotHeld)
					sim.CheckError(t, "release of a lost lock", held.Release(t.Context()), kith.NotDone, kith.ErrSessionEnded)
					if got := sim.MustGet(t, holder, "guarded"); got != "next" {
						t.Errorf("the key is %q", got)
					}
					sim.MustRelease(t, next.Held)
					sim.MustRelease(t, sim.MustAcquire(t, holder, "l"))
					sim.AwaitEmptyLock(t, c, "l")
				})
			})
		}
	}
}

// Revoke asks the holder to release. The next waiter gets the lock when the holder has released it or its session
// has ended (S13).
func TestRevokeSilentHolder(t *testing.T) {
	const ttl = kith.DefaultSessionTTL
	kithtest.Virtual(t, 3, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		holder := sim.NodeByRole(t, c, "follower")
		left := sim.OtherNodes(c, holder)
		held := sim.MustAcquire(t, holder, "l")
		stopped := sim.RecordEnd(held.Context())
		waits := sim.AcquireAsync(t, t.Context(), left[0], "l")
		time.Sleep(ttl)
		c.Partition([]string{holder.Name()})
		faultTime := time.Now()
		if err := left[1].Lock("l").Revoke(t.Context(), held.Token()); err != nil {
			t.Fatal(err)
		}
		next := <-waits
		if next.Err != nil || !stopped().Before(next.At) || next.At.Sub(faultTime) < ttl*4/5 {
			t.Errorf("granted after %v, former context ended after %v, %v", next.At.Sub(faultTime), stopped().Sub(faultTime), next.Err)
		}
		c.Heal()
		sim.MustRelease(t, next.Held)

		held = sim.MustAcquire(t, holder, "l")
		waits = sim.AcquireAsync(t, t.Context(), left[0], "l")
		if err := left[1].Lock("l").Revoke(t.Context(), held.Token()); err != nil {
			t.Fatal(err)
		}
		<-held.Context().Done()
		if cause := context.Cause(held.Context()); cause != lock.ErrRevoked {
			t.Errorf("after Revoke the context ended with %v", cause)
		}
		time.Sleep(4 * ttl)
		select {
		case <-waits:
			t.Error("granted although the holder has not released it")
		default:
		}
		sim.MustRelease(t, held)
		sim.MustRelease(t, (<-waits).Held)
		sim.AwaitEmptyLock(t, c, "l")
	})
}

// The session of a node that is cut off together with the leader ends before others get its lock, at any moment
// between two renewals.
func TestHolderConnectedToDeposedLeader(t *testing.T) {
	long.Test(t)
	const ttl = kith.DefaultSessionTTL
	kithtest.Virtual(t, 5, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
		for round := range 8 {
			sim.AwaitReady(t, c)
			lead := sim.AwaitLeader(t, c)
			holder, observer := sim.OtherNodes(c, lead)[0], sim.OtherNodes(c, lead)[1]
			held := sim.MustAcquire(t, holder, "l")
			stopped := sim.RecordEnd(held.Context())
			waits := sim.AcquireAsync(t, t.Context(), observer, "l")
			time.Sleep(ttl + time.Duration(round)*ttl/5/8) // a renewal is sent every fifth of the TTL
			faultTime := time.Now()
			c.Partition([]string{lead.Name(), holder.Name()})
			next := <-waits
			if next.Err != nil || !stopped().Before(next.At) {
				t.Errorf("round %d: granted after %v, former context ended after %v (%v)", round, next.At.Sub(faultTime), stopped().Sub(faultTime), next.Err)
			}
			c.Heal()
			sim.MustRelease(t, next.Held)
			sim.AwaitEmptyLock(t, c, "l")
		}
	})
}

// Thousands of waiters on all nodes get a lock in the order of their tokens, and those that are cancelled leave the
// queue.
func TestManyWaiters(t *testing.T) {
	long.Test(t)
	const each, kept = 3400, 100 // on each of three nodes
	kithtest.Virtual(t, 3, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		held := sim.MustAcquire(t, c.Node("alpha"), "l")
		var mu sync.Mutex // guards tokens
		var tokens []uint64
		var wg sync.WaitGroup
		all, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		cancelled, cancelMost := context.WithCancel(all)
		for _, n := range c.Nodes() {
			for i := range each {
				ctx := cancelled
				if i%(each/kept) == 0 {
					ctx = all
				}
				wg.Go(func() {
					held, err := n.Lock("l").Acquire(ctx)
					if err != nil {
						if ctx != cancelled {
							t.Error(err)
						}
						return
					}
					mu.Lock()
					tokens = append(tokens, held.Token())
					mu.Unlock()
					if err := held.Release(t.Context()); err != nil {
						t.Error(err)
					}
				})
			}
		}
		c.Await("all waiters to be in the queue", func() bool { return len(sim.LockQueue(t, c.Node("bravo"), "l")) == 3*each+1 })
		cancelMost()
		c.Await("the cancelled waiters to leave the queue", func() bool { return len(sim.LockQueue(t, c.Node("bravo"), "l")) == 3*kept+1 })
		began := time.Now()
		sim.MustRelease(t, held)
		wg.Wait()
		t.Logf("%d handovers in %v", len(tokens), time.Since(began))
		if len(tokens) != 3*kept {
			t.Errorf("%d got the lock, %d waited for it", len(tokens), 3*kept)
		}
		for i, token := range tokens {
			if i > 0 && token <= tokens[i-1] {
				t.Errorf("token %d after %d", token, tokens[i-1])
			}
		}
		sim.AwaitEmptyLock(t, c, "l")
	})
}

// Invalid names of locks and groups fail on every node and name the limit. Unusual valid ones work and are distinct.
func TestLockNames(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		for _, n := range c.Nodes() {
			for _, tc := range []struct {
				name  string
				is    error
				words []string
			}{
				{"", kv.ErrInvalid, []string{"empty"}},
				{"a\xffb", kv.ErrInvalid, []string{"UTF-8"}},
				{strings.Repeat("n", 10<<10), kv.ErrTooLarge, []string{"10240", "1024"}},
			} {
				is, l, g := lock.ErrInvalid, n.Lock(tc.name), n.Group(tc.name)
				if tc.is == kv.ErrTooLarge {
					is = lock.ErrTooLarge
				}
				for what, call := range map[string]func(ctx context.Context) error{
					"acquire": func(ctx context.Context) error { _, err := l.Acquire(ctx); return err },
					"try":     func(ctx context.Context) error { _, err := l.TryAcquire(ctx); return err },
					"revoke":  func(ctx context.Context) error { return l.Revoke(ctx, 7) },
					"join":    func(ctx context.Context) error { _, err := g.Join(ctx); return err },
					"as":      func(ctx context.Context) error { _, err := n.Group("g").Join(ctx, group.Name(tc.name)); return err },
					"lead": func(ctx context.Context) error {
						return g.Lead(ctx, 1, func(context.Context) error { return nil })
					},
				} {
					sim.CheckError(t, fmt.Sprintf("%s of %.8q on %s", what, tc.name, n.Name()), call(t.Context()), kith.NotDone, is, tc.words...)
				}
			}
			_, err := n.Lock("l", lock.Data(make([]byte, 1<<20+1))).Acquire(t.Context())
			sim.CheckError(t, "too much data", err, kith.NotDone, lock.ErrTooLarge, "1048577", "1048576")
		}
		var all []*lock.Held
		for i, name := range []string{" ", "\x00", "a/b", "a", "../..", "\u00e9", "e\u0301", "\u202e", strings.Repeat("é", 512), "#1", "*"} {
			n := c.Nodes()[i%3]
			held := sim.MustAcquire(t, n, name)
			member, err := n.Group(name).Join(t.Context(), group.Name(name), group.Data([]byte{0xff, 0}))
			if err != nil {
				t.Fatalf("%q: %v", name, err)
			}
			if holders := sim.LockQueue(t, c.Nodes()[(i+1)%3], name); len(holders) != 1 || holders[0].Token != held.Token() {
				t.Errorf("%q is held by %v", name, holders)
			}
			members, err := c.Nodes()[(i+2)%3].Group(name).Members(t.Context())
			if err != nil || len(members) != 1 || members[0].Name != name || string(members[0].Data) != "\xff\x00" {
				t.Errorf("%q has the members %v, %v", name, members, err)
			}
			if err := member.Leave(t.Context()); err != nil {
				t.Error(err)
			}
			all = append(all, held)
		}
		for _, held := range all {
			if held.Context().Err() != nil {
				t.Errorf("lock lost: %v", context.Cause(held.Context()))
			}
			sim.MustRelease(t, held)
		}
	})
}

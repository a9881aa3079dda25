package api_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/tests/sim"
)

// A waiter on a node that is closed or leaves gets an error and leaves the queue.
func TestCloseWhileWaitingForLock(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
		for _, end := range []func(n *kith.Node){
			func(n *kith.Node) { n.Close() },
			func(n *kith.Node) { n.Leave(t.Context()) },
		} {
			sim.AwaitReady(t, c)
			closing := sim.NodeByRole(t, c, "follower")
			left := sim.OtherNodes(c, closing)
			held := sim.MustAcquire(t, left[0], "l")
			waits, behind := sim.AcquireAsync(t, t.Context(), closing, "l"), sim.AcquireAsync(t, t.Context(), left[1], "l")
			led := make(chan error, 1)
			member, err := left[0].Group("g").Join(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			go func() {
				led <- closing.Group("g").Lead(t.Context(), 1, func(context.Context) error { return errors.New("led") })
			}()
			time.Sleep(time.Second)
			end(closing)
			if got := <-waits; got.Err == nil || kith.OutcomeOf(got.Err) != kith.NotDone ||
				!errors.Is(got.Err, kith.ErrClosed) && !errors.Is(got.Err, kith.ErrSessionEnded) {
				t.Errorf("waiting on a node that is closed ended with %v (%v)", got.Err, kith.OutcomeOf(got.Err))
			}
			sim.CheckError(t, "lead", <-led, kith.NotDone, kith.ErrClosed)
			began := time.Now()
			c.Await("the waiter to leave the queue", func() bool { return len(sim.LockQueue(t, left[0], "l")) == 2 })
			if took := time.Since(began); took > 100*time.Millisecond {
				t.Errorf("the waiter left the queue only after %v", took)
			}
			sim.MustRelease(t, held)
			sim.MustRelease(t, (<-behind).Held)
			if err := member.Leave(t.Context()); err != nil {
				t.Error(err)
			}
			sim.AwaitEmptyLock(t, c, "l")
			c.Restart(closing.Name())
		}
	})
}

// raceDelays yields delays that cover a few round trips of the network lan.
func raceDelays(yield func(time.Duration) bool) {
	for d := time.Duration(0); d < 6*time.Millisecond; d += 240 * time.Microsecond {
		if !yield(d) {
			return
		}
	}
}

// A leader's crash at any moment of Acquire or Release delays these, and they succeed.
func TestLeaderKilledDuringAcquireAndRelease(t *testing.T) {
	long.Costly(t)
	kithtest.Virtual(t, 5, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
		var last uint64
		for d := range raceDelays {
			sim.AwaitReady(t, c)
			lead := sim.AwaitLeader(t, c)
			client, other := sim.OtherNodes(c, lead)[0], sim.OtherNodes(c, lead)[1]
			acquired := make(chan sim.AcquireResult, 1)
			began := time.Now()
			go func() {
				ctx := sim.WithTimeout(t, time.Minute)
				held, err := client.Lock("l").Acquire(ctx)
				acquired <- sim.AcquireResult{Held: held, Err: err, At: time.Now()}
			}()
			time.Sleep(d)
			c.Kill(lead.Name())
			got := <-acquired
			if got.Err != nil {
				t.Fatalf("acquire, leader killed after %v: %v", d, got.Err)
			}
			if got.Held.Token() <= last || got.At.Sub(began) > time.Second {
				t.Errorf("leader killed after %v: token %d after %d, held after %v", d, got.Held.Token(), last, got.At.Sub(began))
			}
			last = got.Held.Token()
			if all := sim.LockQueue(t, other, "l"); len(all) != 1 || all[0].Token != last {
				t.Errorf("leader killed after %v: holders and waiters are %v", d, all)
			}
			c.Restart(lead.Name())
			sim.AwaitReady(t, c)

			waits := sim.AcquireAsync(t, t.Context(), other, "l")
			lead = sim.AwaitLeader(t, c)
			if lead == client || lead == other { // only the leader may be killed here
				sim.MustRelease(t, got.Held)
				sim.MustRelease(t, (<-waits).Held)
				continue
			}
			released := make(chan error, 1)
			began = time.Now()
			go func() { released <- got.Held.Release(t.Context()) }()
			time.Sleep(d)
			c.Kill(lead.Name())
			if err := <-released; err != nil {
				t.Fatalf("release, leader killed after %v: %v", d, err)
			}
			next := <-waits
			if next.Err != nil || next.At.Sub(began) > time.Second {
				t.Errorf("leader killed after %v: the next waiter got the lock after %v, %v", d, next.At.Sub(began), next.Err)
			}
			c.Restart(lead.Name())
			sim.MustRelease(t, next.Held)
			sim.AwaitEmptyLock(t, c, "l")
		}
	})
}

// Release during the expiry of the session succeeds or reports the loss. In both cases the next waiters get the lock.
func TestReleaseRacesSessionExpiry(t *testing.T) {
	long.Test(t)
	const ttl = kith.DefaultSessionTTL
	kithtest.Virtual(t, 3, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
		outcomes := make(map[string]int)
		for i := range 16 {
			sim.AwaitReady(t, c)
			holder := sim.NodeByRole(t, c, "follower")
			left := sim.OtherNodes(c, holder)
			held := sim.MustAcquire(t, holder, "l")
			waits, behind := sim.AcquireAsync(t, t.Context(), left[0], "l"), sim.AcquireAsync(t, t.Context(), left[1], "l")
			c.Partition([]string{holder.Name()})
			time.Sleep(ttl*3/4 + time.Duration(i)*ttl/32)
			released := make(chan error, 1)
			go func() { released <- held.Release(t.Context()) }()
			time.Sleep(time.Duration(i%4) * time.Millisecond)
			c.Heal()
			switch err := <-released; {
			case err == nil:
				outcomes["released"]++
			case errors.Is(err, kith.ErrSessionEnded) && kith.OutcomeOf(err) != kith.Done:
				outcomes["lost"]++
			default:
				t.Errorf("round %d: %v (%v)", i, err, kith.OutcomeOf(err))
			}
			for _, ch := range []<-chan sim.AcquireResult{waits, behind} {
				next := <-ch
				if next.Err != nil {
					t.Fatal(next.Err)
				}
				sim.MustRelease(t, next.Held)
			}
			sim.AwaitEmptyLock(t, c, "l")
		}
		if t.Log(outcomes); len(outcomes) < 2 {
			t.Errorf("all rounds had the same outcome, so they did not race: %v", outcomes)
		}
	})
}

// A waiter that is cancelled around its grant either has the lock or has left the queue, and the next one gets it.
func TestAcquireCancelledAtGrant(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 3, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		nodes := c.Nodes()
		outcomes := make(map[bool]int)
		for d := range raceDelays {
			for shift := range nodes {
				holder, waiter, behind := nodes[shift], nodes[(shift+1)%3], nodes[(shift+2)%3]
				held := sim.MustAcquire(t, holder, "l")
				ctx, cancel := context.WithCancel(t.Context())
				waits, next := sim.AcquireAsync(t, ctx, waiter, "l"), sim.AcquireAsync(t, t.Context(), behind, "l")
				go held.Release(t.Context())
				time.Sleep(d)
				cancel()
				got := <-waits
				outcomes[got.Err == nil]++
				switch {
				case got.Err == nil:
					sim.MustRelease(t, got.Held)
				case !errors.Is(got.Err, context.Canceled) || kith.OutcomeOf(got.Err) != kith.NotDone:
					t.Errorf("cancelled after %v: %v", d, got.Err)
				}
				last := <-next
				if last.Err != nil {
					t.Fatal(last.Err)
				}
				sim.MustRelease(t, last.Held)
				sim.AwaitEmptyLock(t, c, "l")
			}
		}
		if t.Log(outcomes); len(outcomes) < 2 {
			t.Errorf("all rounds had the same outcome, so they did not race: %v", outcomes)
		}
	})
}

// A waiter that is cancelled while it enters the queue leaves it.
func TestAcquireCancelledInFlight(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		for d := range raceDelays {
			for _, n := range c.Nodes() {
				ctx, cancel := context.WithCancel(t.Context())
				acquired, joined := make(chan *lock.Held, 1), make(chan *group.Member, 1)
				go func() { held, _ := n.Lock("l").Acquire(ctx); acquired <- held }()
				go func() { member, _ := n.Group("g").Join(ctx); joined <- member }()
				time.Sleep(d)
				cancel()
				if held := <-acquired; held != nil {
					sim.MustRelease(t, held)
				}
				if member := <-joined; member != nil {
					if err := member.Leave(t.Context()); err != nil {
						t.Error(err)
					}
				}
				c.Await("the group to be empty", func() bool {
					m, err := n.Group("g").Members(t.Context())
					return err == nil && len(m) == 0
				})
				sim.AwaitEmptyLock(t, c, "l")
			}
		}
	})
}

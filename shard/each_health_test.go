package shard_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
)

// pollers runs Each on the nodes of a service. A call runs until its context ends, unless fails says
// otherwise.
type pollers struct {
	*service
	fails     atomic.Pointer[func(node, key string) bool]
	failAfter time.Duration

	mu     sync.Mutex
	nodes  map[string]string // where each key runs
	starts []time.Time       // of the calls that do not fail
}

func withPollers(t *testing.T, test func(*testing.T, *pollers)) {
	withService(t, 3, 256, func(t *testing.T, s *service) {
		p := &pollers{service: s, nodes: make(map[string]string)}
		p.failIf(func(string, string) bool { return false })
		test(t, p)
	})
}

func (p *pollers) failIf(fails func(node, key string) bool) { p.fails.Store(&fails) }

func (p *pollers) start(name string, options ...shard.Option) {
	node := p.Node(name)
	poll := func(ctx context.Context, key string, _ int) error {
		if (*p.fails.Load())(name, key) {
			select {
			case <-time.After(p.failAfter):
			case <-ctx.Done():
			}
			return errors.New("wrong password")
		}

		p.mu.Lock()
		p.nodes[key], p.starts = name, append(p.starts, time.Now())
		p.mu.Unlock()
		<-ctx.Done()

		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.nodes, key)
		return nil
	}
	p.wg.Go(func() {
		shard.Each(p.t.Context(), node, setName, kv.Typed[int](node.KV(), "feeds/", nil), poll, options...)
	})
}

func (p *pollers) startAll() {
	for _, node := range p.Nodes() {
		p.start(node.Name())
	}
	p.awaitShares(3)
}

// awaitShares waits until the workers have equal shares of the shards.
func (p *pollers) awaitShares(workers int) {
	p.Await("the shards are balanced", func() bool {
		status, _ := p.set("alpha").Status()
		return len(status.Workers) == workers && slices.Min(owned(status)) == p.count/workers
	})
}

func (p *pollers) add(keys ...string) {
	for batch := range slices.Chunk(keys, 100) {
		txn := kv.Txn()
		for _, key := range batch {
			txn.Then(kv.OpSet("feeds/"+key, []byte("1")))
		}
		if _, err := p.Node("alpha").KV().Commit(p.t.Context(), txn); err != nil {
			p.t.Fatal(err)
		}
	}
}

func numbered(n int) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprint(i))
	}
	return keys
}

// runningOn counts the keys that run on the nodes.
func (p *pollers) runningOn(nodes ...string) (n int) {
	p.mu.Lock()
	defer p.mu.Unlock()

	for _, node := range p.nodes {
		if slices.Contains(nodes, node) {
			n++
		}
	}
	return n
}

// acquired counts the shards that the nodes have started.
func (p *pollers) acquired() (n uint64) {
	for _, node := range p.Nodes() {
		n += node.ShardStats()[0].Acquired
	}
	return n
}

// stayReady fails the test if a node is unready within d.
func (p *pollers) stayReady(d time.Duration) {
	p.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
		for _, node := range p.Nodes() {
			if err := node.CheckReady(p.t.Context()); err != nil {
				p.t.Fatalf("%s: %v", node.Name(), err)
			}
		}
	}
}

func TestKeysLeaveBrokenWorker(t *testing.T) {
	for _, failAfter := range []time.Duration{0, 8 * time.Second} {
		t.Run(fmt.Sprint("after ", failAfter), func(t *testing.T) {
			withPollers(t, func(t *testing.T, p *pollers) {
				p.failAfter = failAfter
				p.failIf(func(node, key string) bool { return node == "charlie" || key == "0" })
				p.startAll()
				p.add(numbered(90)...)

				time.Sleep(30*time.Second + 5*failAfter)
				if err := p.Node("charlie").CheckReady(t.Context()); err == nil || !strings.Contains(err.Error(), "wrong password") {
					t.Errorf("the readiness of the broken node is %v", err)
				}
				if n := p.runningOn("alpha", "bravo"); n < 86 { // one shard may be on trial
					t.Errorf("%d of 89 working keys run", n)
				}

				p.failIf(func(string, string) bool { return false })
				p.Await("charlie has its share again", func() bool { return p.runningOn("charlie") > 15 })
				p.stayReady(time.Second)
			})
		})
	}
}

// Behind a firewall that drops packets, Linux gives up a connection after a little over two minutes.
func TestKeysLeaveWorkerThatCannotConnect(t *testing.T) {
	long.Test(t)
	withPollers(t, func(t *testing.T, p *pollers) {
		p.failAfter = 135 * time.Second
		p.failIf(func(node, _ string) bool { return node == "charlie" })
		p.startAll()
		p.add(numbered(30)...)

		time.Sleep(7 * p.failAfter)
		if n, err := p.runningOn("alpha", "bravo"), p.Node("charlie").CheckReady(t.Context()); n != 30 || err == nil {
			t.Errorf("%d of 30 keys run, and the readiness of the broken node is %v", n, err)
		}
	})
}

func TestKeysReachOnlyGoodWorker(t *testing.T) {
	long.Test(t)
	for _, good := range []string{"alpha", "bravo"} {
		for _, keys := range []int{1, 30} {
			t.Run(fmt.Sprint(keys, " to ", good), func(t *testing.T) {
				withPollers(t, func(t *testing.T, p *pollers) {
					p.failIf(func(node, _ string) bool { return node != good })
					p.startAll()
					p.add(p.keyOf(ownedBy(p.status(), "charlie")[0]))
					p.add(numbered(keys)[1:]...)

					time.Sleep(time.Minute)
					p.Await("all keys run", func() bool { return p.runningOn(good) == keys })
					if err := p.Node(good).CheckReady(t.Context()); err != nil {
						t.Error(err)
					}
				})
			})
		}
	}
}

// A feed that is down, up and down again can fail just when its first worker has it.
func TestKeyThatFailsAgainMakesNoNodeUnready(t *testing.T) {
	long.Test(t)
	withPollers(t, func(t *testing.T, p *pollers) {
		p.startAll()
		var moved, returned atomic.Bool
		p.failIf(func(node, _ string) bool {
			if node != "charlie" {
				moved.Store(true)
			} else if moved.Load() {
				returned.Store(true)
			}
			return !moved.Load() || returned.Load()
		})
		p.add(p.keyOf(ownedBy(p.status(), "charlie")[0]))

		p.stayReady(time.Minute)
		if !returned.Load() {
			t.Error("the key was not tried again on its first worker")
		}
	})
}

func TestDeadKeyMakesNoNodeUnready(t *testing.T) {
	withPollers(t, func(t *testing.T, p *pollers) {
		p.startAll()
		before := p.acquired()
		p.failIf(func(string, string) bool { return true })
		p.add("dead")

		p.stayReady(2 * time.Minute)
		if moves := p.acquired() - before; moves > 6 { // it is tried once on each node
			t.Errorf("%d shards have moved", moves)
		}
		p.awaitShares(3)
	})
}

// A key that recovers while it moves looks as if its first worker were at fault.
func TestKeyThatRecoversMakesNoNodeUnready(t *testing.T) {
	withPollers(t, func(t *testing.T, p *pollers) {
		p.startAll()
		var moved atomic.Bool
		p.failIf(func(node, _ string) bool {
			if node != "charlie" {
				moved.Store(true)
			}
			return !moved.Load()
		})
		p.add(p.keyOf(ownedBy(p.status(), "charlie")[0]))

		p.stayReady(time.Minute)
		if !moved.Load() {
			t.Error("the key was not tried on another node")
		}
		p.awaitShares(3)
	})
}

func TestSharedFaultMovesNoKeys(t *testing.T) {
	withPollers(t, func(t *testing.T, p *pollers) {
		p.startAll()
		before := p.acquired()
		p.failIf(func(string, string) bool { return true })
		p.add(numbered(30)...)
		p.stayReady(time.Minute)

		p.failIf(func(string, string) bool { return false })
		p.stayReady(40 * time.Second)
		if moves, n := p.acquired()-before, p.runningOn("alpha", "bravo", "charlie"); moves != 0 || n != 30 {
			t.Errorf("%d shards have moved, and %d keys run", moves, n)
		}
	})
}

func TestBrokenWorkerKeepsKeysWhenItIsTheLast(t *testing.T) {
	withPollers(t, func(t *testing.T, p *pollers) {
		p.failIf(func(node, _ string) bool { return node == "charlie" })
		p.add(numbered(30)...)
		p.start("alpha")
		p.start("charlie")
		p.Await("charlie is unready", func() bool { return p.Node("charlie").CheckReady(t.Context()) != nil })

		p.Leave("alpha")
		p.Await("charlie is ready", func() bool { return p.Node("charlie").CheckReady(t.Context()) == nil })
		p.failIf(func(string, string) bool { return false })
		p.Await("all keys run", func() bool { return p.runningOn("charlie") == 30 })
	})
}

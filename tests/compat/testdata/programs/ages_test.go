package programs

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
)

// expireInTurn writes a key for each second from first to last. The function that it returns waits until
// charlie has seen all of them expire. The time of a call is how late its key is.
func (p *program) expireInTurn(first, last int) (wait func()) {
	keys := p.Node("charlie").KV()
	var waiters sync.WaitGroup
	for i := first; i <= last; i++ {
		key, ttl := fmt.Sprint("code/", i), time.Duration(i)*time.Second
		due := time.Now().Add(ttl - 2*time.Millisecond) // the cluster counts whole milliseconds
		written, err := keys.Set(p.t.Context(), key, nil, kv.TTL(ttl))
		p.must(err)

		waiters.Go(func() {
			time.Sleep(time.Until(due))
			_, err := keys.Stale().Get(p.t.Context(), key)
			p.check(err)
			p.call(0, 10*time.Second, func(ctx context.Context, _ int) error {
				_, err := keys.WaitChange(ctx, key, written)
				return err
			})
		})
	}
	return waiters.Wait
}

// startAging makes charlie take a lock and a shard. The function that it returns checks their ages on all nodes.
func (p *program) startAging() (check func()) {
	_, err := p.Node("charlie").Lock("job").Acquire(p.t.Context())
	p.must(err)
	locked, loads := time.Now(), make(chan time.Time, 1)
	p.serveShards("charlie", 1, func(context.Context, *shard.Set, *shard.Shard) error {
		loads <- time.Now()
		return nil
	})
	loaded := <-loads

	compare := func(what, name string, age time.Duration, since time.Time) {
		if want := time.Since(since); (age - want).Abs() > 250*time.Millisecond {
			p.check(fmt.Errorf("%s shows the age %v for the %s, want %v", name, age, what, want))
		}
	}
	return func() {
		for _, node := range p.Nodes() {
			status, err := node.Shards("users", 1).Status()
			p.must(err)
			compare("shard", node.Name(), status.Shards[0].Age, loaded)

			err = errors.New("the lock is not listed")
			for queue, failure := range p.client(node.Name()).Locks(p.t.Context(), "job") {
				if err = failure; err == nil {
					compare("lock", node.Name(), time.Duration(queue.Slots[0].Age), locked)
				}
			}
			p.check(err)
		}
	}
}

// Three deploys in a row cost keys, locks and shards no time.
func TestAgesInRollOuts(t *testing.T) {
	run(t, func(p *program) {
		p.observe("delta")
		p.must(p.Node("delta").Ready(p.t.Context()))
		checkAges := p.startAging()
		defer p.expireInTurn(1, 30)()
		for range 3 {
			p.rollOut(func(string) {})
			checkAges()
		}
	})
}

// Each Raft leader in turn is cut off, and returns to a cluster that has elected another one.
func TestAgesInPartitions(t *testing.T) {
	run(t, func(p *program) {
		p.observe("delta")
		p.must(p.Node("delta").Ready(p.t.Context()))
		checkAges := p.startAging()
		defer p.expireInTurn(1, 40)()
		for _, name := range []string{"alpha", "bravo", "alpha", "bravo"} {
			p.must(p.Node(name).TransferLeader(p.t.Context(), name))
			p.cutOff(name, 4*time.Second)
			time.Sleep(9 * time.Second)
			checkAges()
		}
	})
}

// The voters restart, and do not count their outage. An observer has run all the time.
func TestAgesAfterOutage(t *testing.T) {
	run(t, func(p *program) {
		p.observe("delta")
		p.must(p.Node("delta").Ready(p.t.Context()))
		for _, name := range nodeNames[:3] {
			p.Kill(name)
		}
		time.Sleep(20 * time.Second)
		for _, name := range nodeNames[:3] {
			p.started = append(p.started, p.Restart(name))
		}
		time.Sleep(10 * time.Second)

		checkAges := p.startAging()
		time.Sleep(3 * time.Second)
		checkAges()
	})
}

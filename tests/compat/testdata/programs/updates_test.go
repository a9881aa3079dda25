package programs

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/kith-go/kith/kv"
)

// like increments one counter. The callers are spread over the nodes with these names.
func (p *program) like(names ...string) operation {
	return func(ctx context.Context, caller int) error {
		likes := kv.Typed[int](p.Node(names[caller%len(names)]).KV(), "likes/", nil)
		_, _, err := likes.Update(ctx, "post", func(n int) (int, error) { return n + 1, nil })
		return err
	}
}

// The followers have many callers, and write only in the gaps that those of the leader leave.
func TestCounterOnAllNodes(t *testing.T) {
	run(t, func(p *program) {
		defer p.pool(3, 5*time.Second, p.like("alpha"))()
		defer p.pool(24, 5*time.Second, p.like("bravo", "charlie"))()
		time.Sleep(6 * time.Second)
	})
}

// The callers of the leader never pause all at once, and each follower has one update to make.
func TestCounterWithBusyLeader(t *testing.T) {
	run(t, func(p *program) {
		busy, stop := context.WithCancel(p.t.Context())
		defer stop()
		for range 12 {
			go func() {
				for p.like("alpha")(busy, 0) == nil {
					time.Sleep(rand.N(100 * time.Microsecond))
				}
			}()
		}

		time.Sleep(100 * time.Millisecond)
		p.burst(2, time.Second, p.like("bravo", "charlie"))
	})
}

func TestBurstOfUpdates(t *testing.T) {
	run(t, func(p *program) { p.burst(150, 5*time.Second, p.like("alpha", "bravo", "charlie")) })
}

// Only one node updates the key, so the pauses of its callers help no other node.
func TestCounterOnOneNode(t *testing.T) {
	run(t, func(p *program) {
		defer p.pool(24, 5*time.Second, p.like("bravo"))()
		time.Sleep(2 * time.Second)
	})
}

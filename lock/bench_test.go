package lock_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/testutil/replicatest"
	"github.com/kith-go/kith/lock"
)

// BenchmarkUncontended measures an acquire and a release, including the simulated log and state machines.
func BenchmarkUncontended(b *testing.B) {
	n := replicatest.New(nil).Join()
	defer n.Close()
	l := n.Lock("some/lock")
	b.ReportAllocs()
	for b.Loop() {
		held, err := l.Acquire(b.Context())
		if err != nil {
			b.Fatal(err)
		}
		if err := held.Release(b.Context()); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkBare measures the same two log entries without package lock.
func BenchmarkBare(b *testing.B) {
	n := replicatest.New(nil).Join()
	defer n.Close()
	session, err := n.Session(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	name := &statepb.QueueName{Name: "some/lock"}
	b.ReportAllocs()
	for b.Loop() {
		r, err := n.Propose(b.Context(), &statepb.Command{Op: &statepb.Command_Enter{Enter: &statepb.Enter{
			Queue: name, Session: session.ID, Member: "alpha", Limit: 1,
		}}})
		if err != nil {
			b.Fatal(err)
		}
		if _, err := n.Propose(b.Context(), &statepb.Command{Op: &statepb.Command_Leave{Leave: &statepb.Leave{
			Queue: name, Session: session.ID, Token: r.GetToken(),
		}}}); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkHandover measures a release and the next acquire, while all contenders wait.
func BenchmarkHandover(b *testing.B) {
	for _, contenders := range []int{2, 16, 10_000} {
		b.Run(fmt.Sprint(contenders), func(b *testing.B) {
			c := replicatest.New(nil)
			n := c.Join()
			defer n.Close()
			ctx := b.Context()
			l := n.Lock("some/lock")
			hold, err := l.Acquire(ctx)
			if err != nil {
				b.Fatal(err)
			}
			granted := make(chan *lock.Held)
			for range contenders {
				go func() {
					for {
						held, err := l.Acquire(ctx)
						if err != nil {
							return
						}
						select {
						case granted <- held:
						case <-ctx.Done():
							_ = held.Release(context.Background())
							return
						}
					}
				}()
			}
			for slots(c, "some/lock") <= contenders {
			}
			b.ReportAllocs()
			for b.Loop() {
				if err := hold.Release(ctx); err != nil {
					b.Fatal(err)
				}
				hold = <-granted
			}
		})
	}
}

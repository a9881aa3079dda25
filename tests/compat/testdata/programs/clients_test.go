package programs

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/shard"
)

// Slow disks delay the new leader's first commit, so renewals pile up there. No session may end.
func TestClientsRenewInElection(t *testing.T) {
	const count = 50
	run(t, func(p *program) {
		var clients [count]*kith.Client
		var sessions [count]uint64
		for i := range clients {
			clients[i] = p.Node("charlie").Client(fmt.Sprint("job-", i), 10*time.Second)
			defer clients[i].Close()

			var err error
			sessions[i], _, err = clients[i].Renew(p.t.Context())
			p.must(err)
		}
		p.slowDisk("bravo", 200*time.Millisecond)
		p.slowDisk("charlie", 200*time.Millisecond)

		p.Kill("alpha")
		p.burst(count, 10*time.Second, func(ctx context.Context, caller int) error {
			session, _, err := clients[caller].Renew(ctx)
			if err == nil && session != sessions[caller] {
				return fmt.Errorf("client %d has lost its session", caller)
			}
			return err
		})
		p.restart("alpha")
	})
}

// Each worker has a new handle of the same session. What a closed handle still gives up must not
// delay its stop, or take a shard from the next one.
func TestClientWorkersInRollOut(t *testing.T) {
	const count = 16
	run(t, func(p *program) {
		stop := p.serveAsClient("alpha", count)
		time.Sleep(3 * time.Second)

		for _, name := range []string{"alpha", "bravo", "alpha"} {
			stop()
			stop = p.serveAsClient(name, count)
			time.Sleep(3 * time.Second)

			p.burst(count, 5*time.Second, func(ctx context.Context, index int) error {
				_, err := p.Node("charlie").Shards("users", count).At(index).Call(ctx, "get", nil)
				return err
			})
		}
		stop()
	})
}

// serveAsClient starts a worker of the client "job". stop drains it, closes its handle, and records
// how long that takes.
func (p *program) serveAsClient(name string, count int) (stop func()) {
	client := p.Node(name).Client("job", time.Minute)
	ctx, cancel := context.WithCancel(p.t.Context())
	result := make(chan error, 1)
	go func() {
		result <- client.Shards("users", count).Run(ctx, func(_ context.Context, s *shard.Shard) error {
			s.Handle(work(10 * time.Millisecond))
			<-s.Draining()
			return nil
		})
	}()

	return func() {
		begun := time.Now()
		cancel()
		p.must(<-result)
		client.Close()
		p.note(func(r *report) { r.Stop = max(r.Stop, time.Since(begun)) })
	}
}

package programs

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/transport"
)

// serveJobs makes a node start jobs. Each job has a subject of its own, until its result is fetched.
func (p *program) serveJobs(name string) {
	node := p.Node(name)
	p.must(node.Handle("start", func(_ context.Context, m transport.Message) (transport.Message, error) {
		subject := string(m.Body)
		return transport.Message{}, node.Handle(subject, func(ctx context.Context, m transport.Message) (transport.Message, error) {
			defer node.Unhandle(subject)
			return work(30*time.Millisecond)(ctx, m)
		})
	}))
}

// runJobs starts jobs from a node for a second, and calls each at once.
func (p *program) runJobs(name string) {
	var jobs atomic.Int64
	node, batch := p.Node(name), time.Now().UnixMilli()

	defer p.pool(8, 5*time.Second, func(ctx context.Context, _ int) error {
		subject := fmt.Sprintf("job.%d.%d", batch, jobs.Add(1))
		if _, err := node.Call(ctx, "start", []byte(subject)); err != nil {
			return err
		}

		for { // the reply can overtake the announcement of the subject
			if _, err := node.Call(ctx, subject, nil); !errors.Is(err, transport.ErrNoHandler) || ctx.Err() != nil {
				return err
			}
			time.Sleep(5 * time.Millisecond)
		}
	})()
	time.Sleep(time.Second)
}

// runJobsBetweenFaults runs jobs on bravo, also just after it has lost its connections or restarted.
func (p *program) runJobsBetweenFaults(caller string) {
	p.serveJobs("bravo")
	p.runJobs(caller)

	p.ResetConnections("bravo")
	time.Sleep(100 * time.Millisecond)
	p.runJobs(caller)

	for _, stop := range []func(string){p.leave, p.Kill} {
		stop("bravo")
		p.restart("bravo")
		p.serveJobs("bravo")
		time.Sleep(100 * time.Millisecond)
		p.runJobs(caller)
	}
}

func TestSubjectForEachJob(t *testing.T) {
	run(t, func(p *program) { p.runJobsBetweenFaults("charlie") })
}

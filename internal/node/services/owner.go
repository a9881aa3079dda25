package services

import (
	"context"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/service"
)

const (
	// A watch is stale if a linearizable read takes longer than staleAfter. The watch makes such a
	// read once per confirmInterval. The HTTP API uses the same values.
	confirmInterval = 2 * time.Second
	staleAfter      = 5 * time.Second
	// confirmRetry is the pause after a read has failed at once.
	confirmRetry = 250 * time.Millisecond

	// withdrawPatience is how long a node that leaves waits until its instances are removed.
	withdrawPatience = time.Second
)

// Owner owns the registrations of a node. It is safe for concurrent use.
type Owner struct {
	// Registry is the node's service registry.
	Registry *service.Registry

	queues      *queue.Manager
	reader      Reader
	addProblems func(func() []string) (remove func())

	open  context.Context // ends when the node begins to leave, or has ended
	close context.CancelCauseFunc

	mu      sync.Mutex             // guards running
	running map[chan struct{}]bool // each channel is closed when its registration has ended
}

// NewOwner returns the Owner for a node. The Close method of queues waits for the Owner's
// goroutines. addProblems adds a source of problems to the node's status.
func NewOwner(queues *queue.Manager, log *slog.Logger, addProblems func(func() []string) (remove func())) *Owner {
	o := &Owner{
		queues:      queues,
		reader:      Reader{queues.Replica()},
		addProblems: addProblems,
		running:     make(map[chan struct{}]bool),
	}
	o.open, o.close = context.WithCancelCause(queues.Replica().Context())

	o.Registry = service.NewRegistry(service.Backend{
		Get:       o.reader.Get,
		List:      o.reader.List,
		Watch:     o.watch,
		Join:      o.join,
		Temporary: queue.Temporary,
		Go:        o.start,
		Logger:    log,
	})
	return o
}

// Withdraw ends all registrations, and refuses new ones. It blocks until their instances are
// removed or ctx ends, for a second at most.
func (o *Owner) Withdraw(ctx context.Context) {
	o.close(outcome.ErrClosed)

	o.mu.Lock()
	running := slices.Collect(maps.Keys(o.running))
	o.mu.Unlock()

	ctx, cancel := context.WithTimeout(ctx, withdrawPatience)
	defer cancel()
	for _, ended := range running {
		select {
		case <-ended:
		case <-ctx.Done():
		}
	}
}

// start runs a registration.
func (o *Owner) start(keep func(context.Context), problems func() []string) error {
	if err := context.Cause(o.open); err != nil {
		return err
	}

	started := o.queues.Go(func() {
		defer o.track()()
		defer o.addProblems(problems)()
		keep(o.open)
	})
	if !started {
		return outcome.ErrClosed
	}
	return nil
}

// track makes Withdraw wait until done is called.
func (o *Owner) track() (done func()) {
	ended := make(chan struct{})
	o.mu.Lock()
	defer o.mu.Unlock()
	o.running[ended] = true

	return func() {
		close(ended)
		o.mu.Lock()
		defer o.mu.Unlock()
		delete(o.running, ended)
	}
}

func (o *Owner) join(ctx context.Context, groupName, name string, data []byte, _ time.Duration) (service.Member, error) {
	member, err := group.NewGroup(o.queues, 0, queue.Preemption{}, groupName).Join(ctx, group.Name(name), group.Data(data))
	if err != nil {
		return service.Member{}, err
	}

	leave := func(ctx context.Context) error {
		if err := member.Leave(ctx); outcome.Of(err) == outcome.Unknown {
			return err
		}
		return nil // also if it was lost before
	}
	return service.Member{Context: member.Context(), Update: member.Update, Leave: leave}, nil
}

// watch is [Reader.Watch] with checks whether the node's state is current.
func (o *Owner) watch(ctx context.Context, name string) iter.Seq2[service.View, error] {
	return func(yield func(service.View, error) bool) {
		var confirming sync.WaitGroup
		defer confirming.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()

		staleness := make(chan bool, 1)
		confirming.Go(func() { o.confirmAll(ctx, staleness) })
		o.reader.Watch(ctx, name, staleness)(yield)
	}
}

// confirmAll checks repeatedly whether the node's state is stale, until ctx ends. It keeps the
// latest change of the result in staleness, a channel of capacity 1.
func (o *Owner) confirmAll(ctx context.Context, staleness chan bool) {
	for stale := false; ctx.Err() == nil; {
		if !stale && !wakeup.Sleep(ctx, confirmInterval) {
			return
		}

		if now := !o.confirm(ctx); now != stale {
			stale = now
			select {
			case <-staleness:
			default:
			}
			staleness <- stale
		}
	}
}

// confirm reports whether a linearizable read succeeds within staleAfter.
func (o *Owner) confirm(ctx context.Context) bool {
	ctx, cancel := late.From(o.open).WithTimeout(ctx, staleAfter, late.Commit)
	defer cancel()

	for o.reader.Replica.Barrier(ctx) != nil {
		if !wakeup.Sleep(ctx, confirmRetry) {
			return false
		}
	}
	return true
}

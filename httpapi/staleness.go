package httpapi

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/mutation"
)

const (
	// confirmInterval is the pause after the node's state was confirmed to be current.
	confirmInterval = 2 * time.Second
	// confirmRetry is the pause before the next read, after a read has failed without waiting.
	confirmRetry = 250 * time.Millisecond
)

// staleness says whether the node's state may lack committed changes. The zero value means that the
// state is current.
type staleness struct {
	err   error         // why the state cannot be confirmed
	lasts time.Duration // how long the monitor has been trying to confirm the state
}

// staleMonitor notifies long-lived requests when the node's state is stale: a linearizable read has
// not succeeded within [httpwire.StaleAfter]. That covers every cause, such as a node that is cut
// off, has a stalled disk, or applies more slowly than the cluster commits.
//
// One goroutine does these reads for all requests, and runs only while there are listeners. A
// staleMonitor is safe for concurrent use.
type staleMonitor struct {
	node Node
	late *late.Meter

	mu        sync.Mutex // guards the fields below
	listeners map[*func(staleness)]struct{}
	stop      func() // ends the goroutine and waits for it; nil without listeners
}

// listen calls fn every [httpwire.StaleAfter] while the state is stale, and once when it is current
// again. fn must not block, and may be called shortly after cancel has returned.
func (m *staleMonitor) listen(fn func(staleness)) (cancel func()) {
	m.mu.Lock()
	defer m.mu.Unlock()

	if m.stop == nil {
		m.listeners, m.stop = make(map[*func(staleness)]struct{}), m.start()
	}
	m.listeners[&fn] = struct{}{}

	return sync.OnceFunc(func() {
		stop := func() {}
		m.mu.Lock()
		if delete(m.listeners, &fn); len(m.listeners) == 0 {
			stop, m.stop = m.stop, nil
		}
		m.mu.Unlock()

		stop()
	})
}

// start runs the monitor after confirmInterval. A request that ends sooner, such as one for a free
// lock, therefore costs only a timer and no linearizable read.
func (m *staleMonitor) start() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	timer := time.AfterFunc(confirmInterval, func() {
		defer close(done)
		m.run(ctx)
	})

	return func() {
		cancel()
		if !timer.Stop() {
			<-done
		}
	}
}

func (m *staleMonitor) run(ctx context.Context) {
	for ok := true; ok; ok = wakeup.Sleep(ctx, confirmInterval) {
		began, wasStale := time.Now(), false
		for err := m.confirm(ctx); err != nil; err = m.confirm(ctx) {
			if ctx.Err() != nil {
				return
			}
			wasStale = true
			if !mutation.Bug(mutation.HideStaleness) {
				m.notify(staleness{err, time.Since(began)})
			}
		}

		if wasStale {
			m.notify(staleness{})
		}
	}
}

// confirm returns nil as soon as a linearizable read succeeds. It returns an error if no read
// succeeds within [httpwire.StaleAfter]. That limit grows by the scheduling delays of busy nodes.
func (m *staleMonitor) confirm(ctx context.Context) error {
	ctx, cancel := m.late.WithTimeout(ctx, httpwire.StaleAfter, late.Commit)
	defer cancel()

	for {
		err := m.node.Sys().Barrier(ctx)
		if err == nil {
			return nil
		}
		if !wakeup.Sleep(ctx, confirmRetry) {
			return staleError(err)
		}
	}
}

func (m *staleMonitor) notify(s staleness) {
	m.mu.Lock()
	listeners := slices.Collect(maps.Keys(m.listeners))
	m.mu.Unlock()

	for _, fn := range listeners {
		(*fn)(s)
	}
}

// staleError returns the error for clients after a linearizable read has failed with err.
func staleError(err error) error {
	hint := ""
	if failed, ok := errors.AsType[*outcome.Error](err); ok {
		err, hint = failed.Err, failed.Hint
	}
	if errors.Is(err, context.DeadlineExceeded) { // the monitor's own deadline, not the client's
		err = outcome.ErrNoQuorum
	}

	return &outcome.Error{Outcome: outcome.NotDone, Err: staleCause{err}, Hint: hint}
}

// staleCause matches [httpwire.ErrStale] and the reason for it.
type staleCause struct{ reason error }

func (e staleCause) Error() string { return httpwire.ErrStale.Error() + ": " + errorText(e.reason) }

func (e staleCause) Unwrap() []error { return []error{httpwire.ErrStale, e.reason} }

// untilStale returns a context that ends when the node's state has been stale for longer than
// grace. Its cause then matches [httpwire.ErrStale].
func (m *staleMonitor) untilStale(ctx context.Context, grace time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := m.listen(func(s staleness) {
		if s.err != nil && s.lasts >= grace {
			cancel(s.err)
		}
	})

	return ctx, func() {
		stop()
		cancel(nil)
	}
}

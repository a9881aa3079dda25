package kithgrpc

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/resolver"

	"github.com/kith-go/kith/service"
)

// Scheme is the scheme of targets.
const Scheme = "kith"

// retryPause is the time after which a watch that has failed begins again.
const retryPause = time.Second

// firstViewTimeout is how long a connection waits for current addresses before it uses old
// addresses.
const firstViewTimeout = time.Second

// NewResolver returns a resolver for grpc.WithResolvers, which any number of connections may share.
// The registry belongs to a node or a client, and must not be nil.
//
// The target "kith:///NAME" stands for the instances of a service that have not withdrawn, and
// "kith:///NAME?zone=a&version=2" for the instances with all these labels. The calls of a
// connection with a malformed target fail, and the error says why.
//
// If all these instances fail their checks, the connection uses [service.View.Fallback], unless the
// target has the parameter "kith.fallback=false".
//
// A connection keeps its addresses while the cluster has no majority, or no agent answers. If the
// last instances disappear without having withdrawn, it keeps them for ten more seconds: after an
// outage, they need a moment to register again.
//
// When an instance serves again, the connection dials it at once, without gRPC's backoff.
func NewResolver(registry *service.Registry) resolver.Builder { return &builder{registry: registry} }

type builder struct {
	registry *service.Registry

	// last has the latest addresses of each target, as a *atomic.Pointer[[]string]. They must outlast
	// the watcher, which gRPC closes when the connection is idle.
	last sync.Map
}

// Scheme implements [resolver.Builder].
func (*builder) Scheme() string { return Scheme }

// Build implements [resolver.Builder]. It does not block.
func (b *builder) Build(target resolver.Target, conn resolver.ClientConn, _ resolver.BuildOptions) (resolver.Resolver, error) {
	wanted, err := parseTarget(target)
	if err != nil {
		return nil, fmt.Errorf("kith: resolve %s: %w", &target.URL, err)
	}
	if b.registry == nil {
		return nil, fmt.Errorf("kith: resolve %s: the registry is nil", &target.URL)
	}

	ctx, cancel := context.WithCancel(context.Background())
	last, _ := b.last.LoadOrStore(target.URL.String(), new(atomic.Pointer[[]string]))
	w := &watcher{
		registry: b.registry,
		conn:     conn,
		wanted:   wanted,
		last:     last.(*atomic.Pointer[[]string]),
		cancel:   cancel,
	}

	events := make(chan event)
	w.running.Go(func() { w.follow(ctx, events) })
	w.running.Go(func() { w.update(ctx, events) })
	return w, nil
}

// watcher is the resolver of one connection.
type watcher struct {
	conn     resolver.ClientConn
	wanted   selector
	registry *service.Registry
	last     *atomic.Pointer[[]string]

	failures  atomic.Uint64 // calls of ResolveNow
	endpoints endpoints     // belongs to update

	cancel  context.CancelFunc
	running sync.WaitGroup
}

// event is a view of the service, or why its watch has ended.
type event struct {
	view service.View
	err  error
}

// ResolveNow implements [resolver.Resolver]. gRPC calls it when a connection or a dial has failed.
// There is nothing to resolve, because the watch reports each change.
func (w *watcher) ResolveNow(resolver.ResolveNowOptions) { w.failures.Add(1) }

// Close implements [resolver.Resolver]. It waits for the goroutines.
func (w *watcher) Close() {
	w.cancel()
	w.running.Wait()
}

// follow sends the events of one watch after the other, until ctx ends.
func (w *watcher) follow(ctx context.Context, events chan<- event) {
	for {
		for view, err := range w.registry.Watch(ctx, w.wanted.name) {
			select {
			case events <- event{view, err}:
			case <-ctx.Done():
			}
		}

		select {
		case <-time.After(retryPause):
		case <-ctx.Done():
			return
		}
	}
}

// update gives the connection its addresses, until ctx ends.
func (w *watcher) update(ctx context.Context, events <-chan event) {
	var view service.View
	var used choice
	var expired <-chan time.Time
	late := time.After(firstViewTimeout) // nil after the first event

	for {
		select {
		case <-ctx.Done():
			return
		case <-expired:
		case <-late:
			used, view.Stale = w.resume(ctx), true
		case e := <-events:
			if late != nil && (e.err != nil || e.view.Stale) {
				used = w.resume(ctx)
			}
			if e.err != nil && len(used.addresses) == 0 {
				w.conn.ReportError(e.err)
			}
			view = e.view
			view.Stale = view.Stale || e.err != nil
		}

		expired, late = nil, nil
		if view.Stale {
			used.until = time.Time{} // the instances cannot register meanwhile
			continue
		}

		had := used.addresses
		used = used.next(w.wanted.filter(view), time.Now())
		w.endpoints = w.endpoints.next(used.addresses, view.Instances, w.failures.Load())
		w.last.Store(new(used.addresses))
		if !used.until.IsZero() {
			expired = time.After(time.Until(used.until))
		}

		// After an empty update, calls fail with gRPC's own error until ReportError. So the resolver
		// sends one only to remove addresses.
		if len(had)+len(used.addresses) > 0 {
			w.apply(used.addresses)
		}
		if len(used.addresses) == 0 {
			w.conn.ReportError(w.wanted.explain(view))
		}
	}
}

// resume gives a connection without a current view the addresses in the copy of the node or agent,
// or else the last known addresses of its target.
func (w *watcher) resume(ctx context.Context) (c choice) {
	ctx, cancel := context.WithTimeout(ctx, firstViewTimeout)
	defer cancel()

	if last := w.last.Load(); last != nil {
		c.addresses = *last
	}
	if view, err := w.registry.Stale().Get(ctx, w.wanted.name); err == nil {
		c = c.next(w.wanted.filter(view), time.Now())
	}

	if len(c.addresses) > 0 {
		w.apply(c.addresses)
	}
	return c
}

// apply passes addresses to the connection.
func (w *watcher) apply(addresses []string) {
	var state resolver.State
	for _, address := range addresses {
		state.Addresses = append(state.Addresses, w.endpoints.address(address)) // gRPC derives the endpoints
	}

	w.conn.UpdateState(state) // an error asks for a new resolution, which would have the same result
}

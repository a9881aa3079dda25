package lookup

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// slow is the lookup duration from which the answer is kept. It equals the shortest timeout of
	// any caller.
	slow = time.Second
	// maxAge is how long an answer is kept. The rarest caller retries once a minute.
	maxAge = 90 * time.Second
	// headStart is how long a new lookup may take before the kept answer is used.
	headStart = 200 * time.Millisecond
)

// Resolver finishes the lookups that its callers give up, and keeps the answer for their next
// attempt. It keeps only slow answers, and uses a kept answer only while a new lookup is slow, too.
// So it caches nothing while DNS answers or fails promptly.
//
// The zero value is ready to use, and must be closed. It is safe for concurrent use.
type Resolver struct {
	// Lookup asks DNS, and returns when ctx ends, at the latest. Nil means [System].
	Lookup func(ctx context.Context, host string) ([]netip.Addr, error)

	wg sync.WaitGroup

	mu      sync.Mutex        // guards the fields below
	running map[string]*query // by host
	kept    map[string]*query // by host
	closed  bool
}

// query is a lookup that does not end with its caller.
type query struct {
	began  time.Time
	cancel context.CancelFunc

	done  chan struct{} // closed when the fields below are set
	ended time.Time
	ips   []netip.Addr
	err   error
}

func (q *query) isExpired() bool { return time.Since(q.ended) > maxAge }

// Resolve returns the addresses of a host name or IP literal. It blocks until there is an answer, or
// ctx ends. The caller owns the result.
func (r *Resolver) Resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	if !Needed(host) || ctx.Err() != nil {
		return r.lookUp(ctx, host)
	}
	if ips := r.recall(ctx, host); ips != nil {
		return slices.Clone(ips), nil
	}

	q, isNew := r.start(ctx, host)
	if !isNew { // DNS may have recovered since the running lookup began
		return r.lookUp(ctx, host)
	}

	select {
	case <-q.done:
		return slices.Clone(q.ips), q.err
	case <-ctx.Done():
		timeout := errors.Is(context.Cause(ctx), context.DeadlineExceeded)
		return nil, &net.DNSError{UnwrapErr: ctx.Err(), Err: "no answer", Name: host, IsTimeout: timeout, IsTemporary: true}
	}
}

// Dial calls dial with HOST:PORT or, while lookups of the host are slow, with its IP addresses.
func (r *Resolver) Dial(ctx context.Context, address string, dial DialFunc) (net.Conn, error) {
	host, port, _ := net.SplitHostPort(address)

	var addresses []string
	for _, ip := range r.recall(ctx, host) {
		addresses = append(addresses, net.JoinHostPort(ip.Unmap().String(), port))
	}
	if len(addresses) > 0 {
		return dialAny(ctx, addresses, dial)
	}

	conn, err := dial(ctx, address)
	if failure, ok := errors.AsType[*net.DNSError](err); ok && (failure.IsTimeout || ctx.Err() != nil) {
		r.start(ctx, host)
	}
	return conn, err
}

// Close ends the lookups that are running, and waits for them. Later lookups end when their callers
// give up.
func (r *Resolver) Close() {
	r.mu.Lock()
	r.closed = true
	running := slices.Collect(maps.Values(r.running))
	r.mu.Unlock()

	for _, q := range running {
		q.cancel()
	}
	r.wg.Wait()
}

func (r *Resolver) lookUp(ctx context.Context, host string) ([]netip.Addr, error) {
	if r.Lookup == nil {
		return System(ctx, host)
	}
	return r.Lookup(ctx, host)
}

// recall returns the kept answer for a host if DNS is still slow, else nil. It blocks for headStart
// at most.
func (r *Resolver) recall(ctx context.Context, host string) []netip.Addr {
	if r.answer(host) == nil {
		return nil
	}
	q, _ := r.start(ctx, host)
	if q == nil {
		return nil
	}

	select {
	case <-q.done:
	case <-time.After(headStart - time.Since(q.began)):
	case <-ctx.Done():
	}
	return r.answer(host)
}

// answer returns the kept answer for a host, nil if there is none.
func (r *Resolver) answer(host string) []netip.Addr {
	r.mu.Lock()
	defer r.mu.Unlock()

	if q := r.kept[host]; q != nil && !q.isExpired() {
		return q.ips
	}
	return nil
}

// start returns the running query for a host, and begins one if necessary. After Close it returns nil.
func (r *Resolver) start(ctx context.Context, host string) (q *query, isNew bool) {
	r.mu.Lock()
	defer r.mu.Unlock()

	switch {
	case r.closed:
		return nil, false
	case r.running[host] != nil:
		return r.running[host], false
	case r.running == nil:
		r.running, r.kept = make(map[string]*query), make(map[string]*query)
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), Timeout)
	q = &query{began: time.Now(), cancel: cancel, done: make(chan struct{})}
	r.running[host] = q
	r.wg.Go(func() { r.run(ctx, host, q) })
	return q, true
}

// run makes the lookup of a query. Its result replaces the kept answer, or removes it.
func (r *Resolver) run(ctx context.Context, host string, q *query) {
	defer close(q.done)
	defer q.cancel()
	q.ips, q.err = r.lookUp(ctx, host)
	q.ended = time.Now()

	r.mu.Lock()
	defer r.mu.Unlock()

	delete(r.running, host)
	maps.DeleteFunc(r.kept, func(other string, old *query) bool { return other == host || old.isExpired() })
	if q.err == nil && q.ended.Sub(q.began) >= slow {
		r.kept[host] = q
	}
}

package connlimit

import (
	"context"
	"net/netip"
	"sync"
)

// Turns lets a few connections of each address proceed while the others wait, in the order of their
// arrival. A server that is short of CPU then finishes some handshakes in time, instead of working on
// all until their callers have given up. Its methods are safe for concurrent use.
type Turns struct {
	perHost int

	mu    sync.Mutex // guards hosts, and users in its elements
	hosts map[netip.Addr]*hostTurns
}

type hostTurns struct {
	taken chan struct{} // has a token for each connection that proceeds
	users int           // connections that proceed or wait
}

// NewTurns returns Turns in which perHost connections of each address proceed at a time.
func NewTurns(perHost int) *Turns {
	return &Turns{perHost: perHost, hosts: make(map[netip.Addr]*hostTurns)}
}

// Take blocks until it is the turn of a connection from host. The caller must call done once. If ctx
// ends first, Take returns [ErrHost].
func (t *Turns) Take(ctx context.Context, host netip.Addr) (done func(), err error) {
	h := t.enter(host)

	select {
	case h.taken <- struct{}{}:
		return func() {
			<-h.taken
			t.leave(host, h)
		}, nil
	case <-ctx.Done():
		t.leave(host, h)
		return nil, ErrHost
	}
}

func (t *Turns) enter(host netip.Addr) *hostTurns {
	t.mu.Lock()
	defer t.mu.Unlock()

	h := t.hosts[host]
	if h == nil {
		h = &hostTurns{taken: make(chan struct{}, t.perHost)}
		t.hosts[host] = h
	}
	h.users++
	return h
}

func (t *Turns) leave(host netip.Addr, h *hostTurns) {
	t.mu.Lock()
	defer t.mu.Unlock()

	if h.users--; h.users == 0 {
		delete(t.hosts, host)
	}
}

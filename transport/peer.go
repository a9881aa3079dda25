package transport

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/outcome"
)

// State is the state of the connection to a peer.
type State uint8

const (
	// Unknown means that the peer is not listed.
	Unknown State = iota
	// Connecting means that the first attempt to connect has not ended yet.
	Connecting
	// Up means that there is a connection.
	Up
	// Down means that the connection broke or could not be made. The engine keeps trying.
	Down
)

// String returns the state in lower case, such as "up".
func (s State) String() string {
	if names := [...]string{"unknown", "connecting", "up", "down"}; int(s) < len(names) {
		return names[s]
	}
	return fmt.Sprintf("State(%d)", uint8(s))
}

// PeerStatus describes the connection to a peer at one moment.
type PeerStatus struct {
	// Name is the peer's name.
	Name  string
	State State
	// Since is when State last changed.
	Since time.Time
	// Endpoint is the address that the engine dials.
	Endpoint string
	// Incarnation is that of the current or last connection; 0 if there was none.
	Incarnation uint64
	// Err says why the last connection ended or the last attempt failed. It is kept when a later attempt succeeds.
	Err error
}

// Peer is a permanent handle of one peer, across its restarts and changes of address. Calls wait for a connection
// until their context ends; with FailFast they do not wait. It may be used by any number of goroutines.
type Peer struct {
	m     *Messenger
	name  string
	conn  atomic.Pointer[peerConn] // for calls; nil if there is none
	stats peerCounters

	mu      sync.Mutex
	status  PeerStatus
	changed chan struct{} // closed and replaced when status changes or the messenger closes
}

func newPeer(m *Messenger, name string) *Peer {
	return &Peer{m: m, name: name, status: PeerStatus{Name: name, Since: time.Now()}, changed: make(chan struct{})}
}

// Name returns the peer's name.
func (p *Peer) Name() string { return p.name }

// Status returns the current status.
func (p *Peer) Status() PeerStatus {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.status
}

// Await waits until there is a connection. It returns ErrNoPeer, ErrClosed, or ErrUnreachable if ctx ends first.
func (p *Peer) Await(ctx context.Context) error {
	err := p.m.checkEnabled()
	if err == nil {
		_, err = p.connected(ctx, false)
	}
	return outcome.With("connect to "+p.name, "", err, outcome.NotDone)
}

func (p *Peer) notify() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.notifyLocked()
}

func (p *Peer) notifyLocked() {
	close(p.changed)
	p.changed = make(chan struct{})
}

// setLocked changes the state and the connection, which is nil unless the state is Up.
func (p *Peer) setLocked(s State, c *peerConn) {
	p.conn.Store(c)
	if p.status.State != s {
		p.status.State, p.status.Since = s, time.Now()
	}
	p.notifyLocked()
}

func (p *Peer) list(endpoint string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	moved := p.status.Endpoint != endpoint
	p.status.Endpoint = endpoint
	if p.status.State == Unknown || p.status.State == Down && moved {
		p.setLocked(Connecting, nil)
	}
}

func (p *Peer) unlist() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.status.Endpoint = ""
	if p.status.State != Unknown {
		p.setLocked(Unknown, nil) // the engine closes the connection
	}
}

// connOpened makes c the connection for calls.
func (p *Peer) connOpened(c *peerConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.status.Incarnation = c.remote.Incarnation
	if p.status.State != Unknown {
		p.setLocked(Up, c)
	}
}

func (p *Peer) connClosed(c *peerConn, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conn.Load() == c {
		p.status.Err = err
		p.setLocked(Down, nil)
	}
}

func (p *Peer) dialFailed(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conn.Load() == nil {
		p.status.Err = err
		if p.status.State == Connecting {
			p.setLocked(Down, nil)
		}
	}
}

// connected returns the connection to the peer. Without one it waits until ctx ends, or
// fails at once if failFast is set.
func (p *Peer) connected(ctx context.Context, failFast bool) (*peerConn, error) {
	for {
		if c := p.conn.Load(); c != nil {
			return c, nil
		}
		p.mu.Lock()
		c, status, changed := p.conn.Load(), p.status, p.changed
		p.mu.Unlock()
		switch {
		case p.m.isShut():
			return nil, ErrClosed
		case c != nil:
			return c, nil
		case status.State == Unknown:
			return nil, ErrNoPeer
		case failFast:
			return nil, status.unreachable(ErrUnreachable)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, status.unreachable(fmt.Errorf("%w: %w", ErrUnreachable, context.Cause(ctx)))
		}
	}
}

func (s PeerStatus) unreachable(err error) error {
	hint := fmt.Sprintf("%s is %s since %s", s.Name, s.State, s.Since.Format(time.TimeOnly))
	if s.Err != nil {
		hint += ": " + s.Err.Error()
	}
	return notDone(err, "%s", hint)
}

// call runs try on a connection to the peer. If that connection ended before anything was sent (ErrUnreachable with
// sent false), it waits for the next one and tries again, unless failFast is set.
func (m *Messenger) call(ctx context.Context, peer string, failFast bool, try func(*peerConn) (sent bool, err error)) error {
	p := m.findPeer(peer)
	if p == nil {
		if m.isShut() {
			return ErrClosed
		}
		return ErrNoPeer
	}
	for {
		c, err := p.connected(ctx, failFast)
		if err != nil {
			return err
		}
		sent, err := try(c)
		if sent || failFast || !errors.Is(err, ErrUnreachable) {
			return err
		}
		select {
		case <-c.closed:
		case <-ctx.Done():
			return err
		}
	}
}

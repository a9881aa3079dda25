package transport

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/outcome"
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
	// Idle means that there is no connection because none is needed: the next call opens one. Only
	// peers with [Route.OnDemand] have this state.
	Idle
)

// String returns the state in lower case, such as "up".
func (s State) String() string {
	if names := [...]string{"unknown", "connecting", "up", "down", "idle"}; int(s) < len(names) {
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
	// Incarnation is the peer's incarnation on the current or last connection; 0 if there was none.
	Incarnation uint64
	// Err says why the last connection ended or the last attempt failed. It is kept when a later attempt succeeds.
	Err error
}

// Peer is a permanent handle of one peer, across its restarts and changes of address. Calls wait for
// a connection until their context ends. With FailFast they do not wait. It may be used by any
// number of goroutines.
type Peer struct {
	m     *Messenger
	name  string
	conn  atomic.Pointer[peerConn] // for calls; nil if there is none
	stats peerCounters

	onDemand atomic.Bool // see Route.OnDemand

	mu      sync.Mutex
	status  PeerStatus
	changed chan struct{} // closed and replaced when status changes or the messenger closes
	gone    bool          // see Route.Gone
	broken  bool          // the last connection broke, and there has been none since
	dialing bool          // the engine dials the peer
	waiters int           // calls that wait for a connection
	wanted  bool          // a call has asked for a connection since the last sweep
}

// admissionTime is how long a peer may refuse this node as unknown before it counts as Down.
const admissionTime = 5 * time.Second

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

// list stores the peer's route, and reports whether the engine must begin to dial it. If the engine
// cannot dial on demand, it dials every peer.
func (p *Peer) list(r Route) (dial bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	moved := p.status.Endpoint != r.Endpoint
	p.status.Endpoint, p.gone = r.Endpoint, r.Gone
	p.onDemand.Store(r.OnDemand)

	switch {
	case !p.dialing && r.OnDemand && p.m.demand.engine != nil:
		p.restLocked()
	case !p.dialing:
		p.dialing, dial = true, true
		p.setLocked(Connecting, nil)
	case p.status.State == Down && moved:
		p.setLocked(Connecting, nil)
	}
	return dial
}

// restLocked records that the engine does not dial the peer. The peer becomes Idle, or Down if it is gone.
func (p *Peer) restLocked() {
	state := Idle
	if p.gone {
		state = Down
	}

	p.dialing = false
	if p.status.State != state {
		p.setLocked(state, nil)
	}
}

func (p *Peer) unlist() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.status.Endpoint, p.dialing = "", false
	if p.status.State != Unknown {
		p.setLocked(Unknown, nil) // the engine closes the connection
	}
}

// connOpened makes c the connection for calls.
func (p *Peer) connOpened(c *peerConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.status.Incarnation = c.remote.Incarnation
	c.resumed, p.broken = p.broken, false
	if p.dialing { // otherwise the engine is about to close c
		p.setLocked(Up, c)
	}
}

func (p *Peer) connClosed(c *peerConn, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conn.Load() == c {
		p.status.Err, p.broken = err, true
		p.setLocked(Down, nil)
	}
}

// isGone reports whether the peer is known not to run.
func (p *Peer) isGone() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.gone
}

func (p *Peer) dialFailed(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conn.Load() != nil {
		return
	}

	p.status.Err = err
	joining := errors.Is(err, ErrNotAdmitted) && time.Since(p.status.Since) < p.m.late.Allow(admissionTime, late.Commit)
	if p.status.State == Connecting && !joining {
		p.setLocked(Down, nil)
	}
}

// isAboutToConnect reports whether even a call with FailFast should wait for the attempt to connect.
// That is so if the call has caused the attempt, or if this node has just joined.
func (p *Peer) isAboutToConnect(s PeerStatus) bool {
	return s.State == Connecting && (p.m.inFleet() || errors.Is(s.Err, ErrNotAdmitted))
}

// connected returns the connection to the peer, and makes the engine dial the peer if necessary.
// Without a connection, it waits until ctx ends. If failFast is set it waits only while the peer is
// about to connect.
func (p *Peer) connected(ctx context.Context, failFast bool) (*peerConn, error) {
	if c := p.conn.Load(); c != nil {
		return c, nil
	}

	if p.Status().State == Unknown {
		p.m.refresh(p.name)
	}

	p.addWaiters(1)
	defer p.addWaiters(-1)
	for {
		p.want()
		p.mu.Lock()
		c, status, changed, dialing := p.conn.Load(), p.status, p.changed, p.dialing
		p.mu.Unlock()

		switch {
		case p.m.isShut():
			return nil, ErrClosed
		case c != nil:
			return c, nil
		case status.State == Unknown:
			return nil, ErrNoPeer
		case !dialing: // the peer was listed again, or the engine hung up, after the call of want
			continue
		case failFast && !p.isAboutToConnect(status):
			return nil, status.unreachable(ErrUnreachable)
		}

		select {
		case <-changed:
		case <-ctx.Done():
			return nil, status.unreachable(fmt.Errorf("%w: %w", ErrUnreachable, context.Cause(ctx)))
		}
	}
}

func (p *Peer) addWaiters(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiters += n
}

func (s PeerStatus) unreachable(err error) error {
	hint := fmt.Sprintf("%s is %s since %s", s.Name, s.State, s.Since.Format(time.TimeOnly))
	if s.Err != nil {
		hint += ": " + s.Err.Error()
	}
	return notDone(err, "%s", hint)
}

// call runs try on a connection to the peer. After ErrUnreachable it waits for the next connection
// and tries again, unless failFast is set or try reports that its error is final. try must report
// that once it has sent a packet.
func (m *Messenger) call(ctx context.Context, peer string, failFast bool, try func(*peerConn) (final bool, err error)) error {
	p := m.findPeer(peer)
	if p == nil {
		m.refresh(peer)
		p = m.findPeer(peer)
	}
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
		if !c.uses.begin() { // the connection was idle, and is being closed
			<-c.closed
			continue
		}
		final, err := try(c)
		c.uses.end()
		if final || failFast || !errors.Is(err, ErrUnreachable) {
			return err
		}
		select {
		case <-c.closed:
		case <-ctx.Done():
			return err
		}
	}
}

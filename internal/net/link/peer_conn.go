package link

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/base/wakeup"
)

const (
	minBackoff = 20 * time.Millisecond
	// redialInterval is the longest time between two rounds of dials. A node without state listens
	// for twice as long before it forms a cluster (S1).
	redialInterval = time.Second
	// addrHeadStart is how long the last address is dialled before the name is dialled too.
	addrHeadStart = 250 * time.Millisecond
)

// ErrReplaced is the cause with which a [PeerConn] ends a silent connection, after the peer has
// answered on another one.
var ErrReplaced = errors.New("link: the peer answers on another connection")

// PeerConfig describes how to reach a peer. Only Dial is required.
type PeerConfig struct {
	// Dial opens a connection and does the handshake, at addr or, if that is "", at the address to
	// which the peer's name leads now. It must fail if another node answers, and must not take
	// longer than a handshake may. Calls overlap.
	Dial func(ctx context.Context, addr string) (net.Conn, Identity, error)
	// LastAddr returns the address at which the peer was reached last, or "". It must not block. If
	// LastAddr is nil, the address of a long-lived connection is redialled once, as soon as that
	// connection ends.
	LastAddr func() string
	// OnDown is called with the error of each failed dial and each lost connection, except for a
	// connection that was replaced. The goroutine of Run calls it, without locks held.
	OnDown func(err error)
	// Relaxed reports whether a dead connection may go unnoticed for a few seconds. Then it is
	// checked less often. It must not block.
	Relaxed func() bool
	Log     *slog.Logger // nil means no log
}

// PeerConn keeps one connection to a peer. It dials the peer's last address and its name, watches
// the connection's health, and replaces a connection that has failed or is silent. Members and
// observers use it for all their lasting connections.
type PeerConn struct {
	cfg   PeerConfig
	log   *slog.Logger
	nudge chan struct{} // capacity 1: dial now
	pair  late.Pair     // of the connection being served
}

// PeerUser is the owner's side of a [PeerConn].
type PeerUser struct {
	// Serve uses a connection until that fails or ctx ends, and returns the reason. The connection
	// is closed afterwards. The cause of ctx is ErrReplaced if another connection follows at once.
	Serve func(ctx context.Context, conn net.Conn, other Identity) error
	// Beat sends something on an idle connection, so that its health can be checked. It is nil if
	// Serve does that itself.
	Beat func()
}

// dialled is the result of a dial.
type dialled struct {
	conn  net.Conn
	other Identity
	err   error
}

// NewPeerConn returns a PeerConn that does nothing until Run is called.
func NewPeerConn(cfg PeerConfig) *PeerConn {
	return &PeerConn{
		cfg:   cfg,
		log:   cmp.Or(cfg.Log, slog.New(slog.DiscardHandler)),
		nudge: make(chan struct{}, 1),
	}
}

// Nudge ends the pause before the next dial, because the peer was seen alive. It does not block,
// and is safe for concurrent use.
func (p *PeerConn) Nudge() { wakeup.Signal(p.nudge) }

// Run passes one connection after the other to user. It blocks until ctx has ended and all
// connections are closed. Call it once.
func (p *PeerConn) Run(ctx context.Context, user PeerUser) {
	backoff := retry.Backoff{Min: minBackoff, Max: redialInterval}
	for pause, lost := time.Duration(0), ""; ; {
		current := p.connect(ctx, pause, lost, &backoff)

		var began time.Time
		var err error
		for current != nil {
			began, lost = time.Now(), current.conn.RemoteAddr().String()
			current, err = p.serve(ctx, current, user)
		}
		if ctx.Err() != nil {
			return
		}
		p.down(err)

		if time.Since(began) >= redialInterval {
			backoff.Reset()
			pause = 0 // a refusal may mean a crash (S12, S15)
		} else {
			pause, lost = retry.Jitter(backoff.Next()), ""
		}
		if TimedOut(err) || errors.Is(err, errRestarted) { // the peer may have left that address
			lost = ""
		}
	}
}

func (p *PeerConn) down(err error) {
	p.log.Debug("no connection to peer", "error", err)
	if p.cfg.OnDown != nil {
		p.cfg.OnDown(err)
	}
}

// serve passes a connection to user, and closes it. It may return a replacement connection.
func (p *PeerConn) serve(ctx context.Context, d *dialled, user PeerUser) (next *dialled, err error) {
	defer HangUp(d.conn)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}

	select {
	case <-p.nudge: // the nudge is obsolete: the peer has answered
	default:
	}
	p.log.Debug("connected to peer", "addr", d.conn.RemoteAddr())

	ctx, end := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	if check := healthOf(d.conn); check != nil {
		p.pair = meterOf(d.conn).With(d.other.Name)
		watcher.Go(func() {
			if next = p.watchHealth(ctx, check, user.Beat); next != nil {
				p.log.Debug("the peer answers on another connection", "was", d.conn.RemoteAddr())
				end(ErrReplaced)
			}
		})
	}

	err = user.Serve(ctx, d.conn, d.other)
	end(err)
	watcher.Wait()
	return next, err
}

// connect dials, after a pause, until there is a connection. It returns nil when ctx ends. If there
// is no LastAddr, the first round uses lost as the last address.
//
// Each round dials the last address, and the name as soon as that has failed or is slow. Once the
// dial of the name has failed, the next round begins after a backoff. It begins after
// redialInterval at the latest. Earlier dials continue meanwhile: they may be on a slow link, or go
// to an address that the peer has left.
func (p *PeerConn) connect(ctx context.Context, pause time.Duration, lost string, backoff *retry.Backoff) *dialled {
	dials := newDials(ctx, p.cfg.Dial)
	defer dials.close()

	round := time.NewTimer(pause)
	defer round.Stop()

	var began time.Time         // start of the latest round
	var byName <-chan time.Time // nil unless the last address has its head start
	for nudge := p.nudge; ; {
		select {
		case <-ctx.Done():
			return nil

		case <-nudge:
			backoff.Reset()
			round.Reset(0)
			nudge = nil

		case <-round.C:
			began, nudge = time.Now(), nil
			round.Reset(redialInterval)
			if addr := cmp.Or(p.lastAddr(), lost); addr != "" && !dials.inProgress(addr) {
				dials.start(addr)
				byName = time.After(addrHeadStart)
			} else {
				dials.start("")
			}
			lost = ""

		case <-byName:
			byName = nil
			dials.start("")

		case result := <-dials.results:
			dials.ended(result)
			if result.err == nil {
				return &result.dialled
			}
			if ctx.Err() != nil {
				return nil
			}
			p.down(result.err)

			switch {
			case !dials.isLatest(result):
			case byName != nil:
				byName = nil
				dials.start("")
			default:
				nudge = p.nudge
				round.Reset(min(retry.Jitter(backoff.Next()), redialInterval-time.Since(began)))
			}
		}
	}
}

func (p *PeerConn) lastAddr() string {
	if p.cfg.LastAddr == nil {
		return ""
	}
	return p.cfg.LastAddr()
}

// dials are the dials to one peer that are in progress. They belong to one goroutine.
type dials struct {
	ctx     context.Context
	cancel  context.CancelFunc
	dial    func(ctx context.Context, addr string) (net.Conn, Identity, error)
	results chan dialResult
	pending map[int]string // addresses, by the number of the dial
	latest  int
}

type dialResult struct {
	dialled
	number int
}

func newDials(ctx context.Context, dial func(context.Context, string) (net.Conn, Identity, error)) *dials {
	d := &dials{dial: dial, results: make(chan dialResult), pending: make(map[int]string)}
	d.ctx, d.cancel = context.WithCancel(ctx)
	return d
}

// start begins a dial. The receiver of its result must call ended.
func (d *dials) start(addr string) {
	d.latest++
	number := d.latest
	d.pending[number] = addr

	go func() {
		conn, other, err := d.dial(d.ctx, addr)
		d.results <- dialResult{dialled{conn, other, err}, number}
	}()
}

func (d *dials) ended(r dialResult) { delete(d.pending, r.number) }

func (d *dials) isLatest(r dialResult) bool { return r.number == d.latest }

func (d *dials) inProgress(addr string) bool {
	for _, other := range d.pending {
		if other == addr {
			return true
		}
	}
	return false
}

// close cancels the dials, waits for them, and closes the connections that they have opened.
func (d *dials) close() {
	d.cancel()
	for range len(d.pending) {
		if late := <-d.results; late.err == nil {
			HangUp(late.conn)
		}
	}
}

//go:build cgo

package zmq

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"syscall"
	"time"

	libzmq "github.com/pebbe/zmq4"

	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/net/fips"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/internal/peering"
	"github.com/kith-go/kith/transport/zmtp"
)

const (
	// maxSockets is the maximum number of sockets of a node; each peer needs two.
	maxSockets = 1 << 14
	// maxQueued is how many messages libzmq keeps for an accepted connection. It cannot limit their
	// bytes, and they are not part of the session's backlog, so the number is far below its default.
	maxQueued = 64
	// lastWrites is how long libzmq may write the last answers after the engine has closed.
	lastWrites = 50 * time.Millisecond
)

// Engine implements transport.Engine with libzmq. Create one with [New].
type Engine struct {
	cfg  zmtp.Config
	self transport.Identity
	log  *slog.Logger

	context  *libzmq.Context
	node     *peering.Node
	loop     *loop
	endpoint string

	// The loop's goroutine owns the fields below.
	router *libzmq.Socket
	routes map[string]*route // accepted connections, by routing ID
	kept   int               // how many routes remained after the last run of forgetIdleClients
}

// New returns an engine over libzmq, whose Start fails if libzmq was built without CURVE and there is a key.
func New(cfg zmtp.Config) transport.Engine { return &Engine{cfg: cfg, routes: map[string]*route{}} }

// Start implements transport.Engine.
func (e *Engine) Start(setup transport.Setup) (err error) {
	if !e.cfg.Key.IsZero() && !libzmq.HasCurve() {
		return errors.New("zmq: the cluster has a key, but this libzmq was built without CURVE")
	}
	if err := fips.CheckKey(e.cfg.Key); err != nil {
		return fmt.Errorf("zmq: %w", err)
	}
	if len(e.cfg.Key.All()) > 1 {
		return errors.New("zmq: libzmq accepts only one cluster key at a time: to change it, stop all nodes, and start them with the new one")
	}
	e.self, e.log = setup.Self, setup.Log
	if e.context, err = libzmq.NewContext(); err != nil {
		return fmt.Errorf("zmq: creating a context: %w", err)
	}
	err = errors.Join(e.context.SetBlocky(false), e.context.SetMaxSockets(maxSockets))
	if err == nil {
		e.loop, err = newLoop(e.context)
	}
	if err == nil {
		err = e.listen()
	}
	if err == nil {
		e.node, err = peering.NewNode(peering.Config{
			Key: e.cfg.Key, Clients: e.cfg.Clients, Heartbeat: e.cfg.Heartbeat, ProbeREQ: true, Dial: e.dial,
			Resolve: e.cfg.Resolve,
		}, setup)
	}
	if err != nil {
		if e.loop != nil {
			e.loop.closeSockets()
		}
		return errors.Join(fmt.Errorf("zmq: %w", err), e.context.Term())
	}
	e.loop.start()
	return nil
}

// listen creates the ZAP handler and the ROUTER. Without a handler, libzmq accepts every key.
func (e *Engine) listen() error {
	if !e.cfg.Key.IsZero() {
		handler, err := e.loop.open(libzmq.REP, func(z *libzmq.Socket) error { return z.Bind(zapEndpoint) })
		if err != nil {
			return err
		}
		e.loop.handle(handler, func() { e.authenticate(handler) })
	}
	router, err := e.loop.open(libzmq.ROUTER, configure, e.configureRouter)
	if err != nil {
		return err
	}
	e.router = router
	e.loop.handle(router, e.receive)
	e.endpoint, err = retry.Listen(context.Background(), func() (string, error) {
		if err := router.Bind(e.cfg.Endpoint); err != nil {
			return "", fmt.Errorf("listening at %s: %w", e.cfg.Endpoint, systemError(err))
		}
		return router.GetLastEndpoint()
	})
	return err
}

// systemError returns err as an error of package syscall, if it comes from the operating system.
func systemError(err error) error {
	const firstOfLibzmq = 156384712 // ZMQ_HAUSNUMERO
	if errno := libzmq.AsErrno(err); errno < firstOfLibzmq {
		return syscall.Errno(errno)
	}
	return err
}

// Endpoint returns the address on which the engine listens, with the actual port.
func (e *Engine) Endpoint() string { return e.endpoint }

// SetPeers implements transport.Engine.
func (e *Engine) SetPeers(peers []transport.Address) { e.node.SetPeers(peers) }

// DialOnDemand implements transport.OnDemandEngine.
func (e *Engine) DialOnDemand() { e.node.DialOnDemand() }

// Dial implements transport.OnDemandEngine.
func (e *Engine) Dial(peer string) { e.node.Dial(peer) }

// HangUp implements transport.OnDemandEngine.
func (e *Engine) HangUp(peer string) { e.node.HangUp(peer) }

// Close implements transport.Engine.
func (e *Engine) Close() error {
	if e.node == nil {
		return nil
	}
	e.node.Close()
	e.loop.post(func() {
		for _, r := range e.routes {
			r.end(transport.ErrClosed)
		}
	})
	if !e.loop.stop() {
		return nil // closed already
	}
	if err := e.context.Term(); err != nil {
		return fmt.Errorf("zmq: closing the context: %w", err)
	}
	return nil
}

// configure sets the options of ROUTER and DEALER.
//
// libzmq 4.3 aborts the process ("Assertion failed: !_io_error", issues 3937, 4364 and 4767 there)
// if a connection breaks while a ZMTP heartbeat is due and libzmq has stopped reading because of
// RCVHWM. So the sockets have no RCVHWM, and the window of package peering limits how much peers
// send. The engine also uses kith's own heartbeats instead of ZMTP's.
func configure(z *libzmq.Socket) error {
	return errors.Join(
		z.SetLinger(0),
		z.SetIpv6(true),
		z.SetRcvhwm(0),
		z.SetHandshakeIvl(peering.GreetTimeout),
		z.SetMaxmsgsize(peering.MaxFrame),
		z.SetTcpKeepalive(1), z.SetTcpKeepaliveIdle(15), z.SetTcpKeepaliveIntvl(5), z.SetTcpKeepaliveCnt(3),
		z.SetTcpMaxrt(peering.AckTimeout),
	)
}

// configureRouter sets a ZAP domain also without a key, because libzmq then refuses ZMTP 1.0 and 2.0.
// Otherwise it takes nearly any text for 1.0, and aborts the process if that arrives while the socket closes.
func (e *Engine) configureRouter(z *libzmq.Socket) error {
	err := errors.Join(z.SetRouterMandatory(1), z.SetSndhwm(maxQueued), z.SetLinger(lastWrites), z.SetZapDomain(zapDomain))
	if e.cfg.Key.IsZero() {
		return err
	}
	return errors.Join(err, z.SetCurveServer(1), z.SetCurveSecretkey(e.cfg.Key.CurveServer().Secret))
}

func (e *Engine) configureDealer(z *libzmq.Socket) error {
	err := errors.Join(
		z.SetReconnectIvl(-time.Millisecond), // never: a socket has one connection
		z.SetConnectTimeout(peering.ConnectTimeout),
	)
	if e.cfg.Key.IsZero() {
		return err
	}
	pair := e.cfg.Key.CurveNode(e.self.Name)
	return errors.Join(err, z.SetCurveServerkey(e.cfg.Key.CurveServer().Public),
		z.SetCurvePublickey(pair.Public), z.SetCurveSecretkey(pair.Secret))
}

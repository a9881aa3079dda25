package endpoint

import (
	"cmp"
	"context"
	"io"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/net/access"
	"github.com/kith-go/kith/peers"
)

// A firewall may block the new ports of an entry. So the node listens on its former ports too, and
// advertises them until members have reached the new ones. A message engine has only one port, so the
// node relays connections from the former message port to the engine.

// relayGrace is how long a relayed connection lasts after the node has begun to close.
const relayGrace = time.Second

// isListedPort reports whether the list gives the port to this node, or to a node that may share its
// machine.
func (e *Endpoint) isListedPort(list *peers.Peers, port uint16) bool {
	return slices.ContainsFunc(list.Peers, func(p *peers.Peer) bool {
		return (p.Port == port || p.Control() == port) && (p.Host() == e.Self.Host() || p.IsLoopback() || e.IsOwn(ipOf(p)))
	})
}

// checkNewPorts puts the former ports into Self if a new one cannot be opened. Otherwise one mistake in
// the list would stop each node at its next start.
func (e *Endpoint) checkNewPorts(ctx context.Context) {
	former := e.tracker.former
	for _, ports := range [][2]uint16{{e.Self.Control(), former.Control.Port()}, {e.Self.Port, former.MessagePort}} {
		if ports[0] == ports[1] {
			continue
		}

		listener, err := e.listen(ctx, ports[0])
		if err != nil {
			e.cfg.Log.Warn("cannot open a port of this node's entry: keeping the former ports", "error", err)
			e.portsErr, e.Self.Port, e.Self.ControlPort = err, former.MessagePort, former.Control.Port()
			e.bindTo(e.bound)
			return
		}
		listener.Close()
	}
}

func (e *Endpoint) listen(ctx context.Context, port uint16) (net.Listener, error) {
	return e.cfg.Network.Listen(ctx, net.JoinHostPort(hostOf(e.bound), strconv.Itoa(int(port))))
}

// FormerPort returns link.Config.FormerPort. It must be called before Listening.
func (e *Endpoint) FormerPort() uint16 {
	e.tracker.mu.Lock()
	defer e.tracker.mu.Unlock()

	if port := e.tracker.former.Control.Port(); port != e.Self.Control() {
		return port
	}
	return 0
}

// Listening records the advertised control address, and the message port, which is 0 if the node has
// none. It opens the former message port, which the caller must serve with [Endpoint.Relay]. It blocks
// for a second at most.
func (e *Endpoint) Listening(ctx context.Context, control netip.AddrPort, messagePort uint16) {
	// The system has chosen the ports of a standalone node, and perhaps of an observer.
	if e.Self.Control() == 0 {
		e.Self.ControlPort = control.Port()
	}
	e.Self.Port, e.hasMessages = cmp.Or(e.Self.Port, messagePort), messagePort != 0

	t, start := &e.tracker, Address{control, e.Self.Port}

	// An engine need not use sockets, and then no relay can reach it.
	former := t.former.MessagePort
	if messagePort != 0 && former != 0 && former != messagePort && e.anyListens(ctx, []netip.AddrPort{e.localMessagePort()}) {
		listener, err := e.listen(ctx, former)
		if err != nil {
			e.cfg.Log.Info("cannot keep the former message port", "error", err)
		} else {
			e.relay, start.MessagePort = listener, former
		}
	}

	e.Moved(start)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.former = start.withIP(t.former.Control.Addr())
}

// Relay passes the connections of the former message port to the present one. It returns when the port
// and its connections are closed, shortly after the end of ctx at the latest.
func (e *Endpoint) Relay(ctx context.Context) {
	if e.relay == nil {
		return
	}

	var relaying sync.WaitGroup
	defer relaying.Wait()
	defer e.relay.Close()
	defer context.AfterFunc(ctx, func() { e.relay.Close() })()

	for {
		if conn, err := e.relay.Accept(); err == nil {
			relaying.Go(func() { e.relayConn(ctx, conn) })
		} else if !e.HasFormerPorts() || !wakeup.Sleep(ctx, time.Second) { // the process may be out of files
			return
		}
	}
}

func (e *Endpoint) relayConn(ctx context.Context, outer net.Conn) {
	defer outer.Close()

	// The engine would take the caller for this process. With a key, it checks the caller itself.
	if err := (access.Rule{Open: !e.SameUser()}).Admit(access.CallerOf(outer)); err != nil {
		e.cfg.Log.Debug("refused a connection to the former message port", "error", err)
		return
	}

	inner, err := e.cfg.Network.Dial(ctx, e.localMessagePort().String())
	if err != nil {
		return
	}

	defer context.AfterFunc(ctx, func() { outer.SetDeadline(time.Now().Add(relayGrace)) })()
	var sending sync.WaitGroup
	sending.Go(func() {
		defer inner.Close()
		io.Copy(inner, outer) // both ends see an error as a closed connection
	})
	io.Copy(outer, inner)
	outer.Close()
	sending.Wait()
}

// localMessagePort returns where this process reaches its message engine.
func (e *Endpoint) localMessagePort() netip.AddrPort {
	return netip.AddrPortFrom(cmp.Or(e.bound, netip.AddrFrom4([4]byte{127, 0, 0, 1})), e.Self.Port)
}

// HasFormerPorts reports whether the node still listens on a port from its last run that differs from
// the ports in its entry at the start.
func (e *Endpoint) HasFormerPorts() bool {
	e.tracker.mu.Lock()
	defer e.tracker.mu.Unlock()
	return e.tracker.former.withIP(netip.Addr{}) != addressOf(e.Self)
}

// AwaitsPorts reports whether the node listens on the ports of an entry, but still advertises other
// ports.
func (e *Endpoint) AwaitsPorts(p *peers.Peer) bool {
	e.tracker.mu.Lock()
	defer e.tracker.mu.Unlock()
	return e.hasPorts(p) && addressOf(p) != e.tracker.current.withIP(netip.Addr{})
}

// CloseFormerPorts closes the former message port, and reports whether the caller must close the former
// control port. It does nothing while the node advertises a former port. It must not be called
// concurrently with Next.
func (e *Endpoint) CloseFormerPorts() bool {
	t := &e.tracker
	t.mu.Lock()
	unused := t.current.withIP(netip.Addr{}) == addressOf(e.Self)
	if unused {
		t.former = t.current.withIP(t.former.Control.Addr())
	}
	t.mu.Unlock()

	if unused && e.relay != nil {
		e.relay.Close()
	}
	return unused
}

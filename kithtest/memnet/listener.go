package memnet

import (
	"context"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"
)

// listener is a TCP listener. The network's mutex guards the second group of fields.
type listener struct {
	net   *Network
	host  *Host
	local netip.AddrPort

	queue   []*conn // established, not yet accepted
	accepts waiter
	closed  bool
}

func (l *listener) bound() netip.AddrPort { return l.local }
func (l *listener) Addr() net.Addr        { return net.TCPAddrFromAddrPort(l.local) }

func (l *listener) opError(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Addr: l.Addr(), Err: err}
}

func (l *listener) Accept() (net.Conn, error) {
	l.net.mu.Lock()
	defer l.net.mu.Unlock()
	for woken := false; !l.closed; {
		if l.accepts.expired() && !woken {
			return nil, l.opError("accept", os.ErrDeadlineExceeded)
		}
		if !l.host.paused && len(l.queue) > 0 {
			c := l.queue[0]
			l.queue, c.queued = l.queue[1:], false
			return c, nil
		}
		l.accepts.wait()
		woken = l.host.resumeLateLocked(&l.accepts, len(l.queue) > 0)
	}
	return nil, l.opError("accept", net.ErrClosed)
}

// SetDeadline limits Accept, like [net.TCPListener.SetDeadline].
func (l *listener) SetDeadline(t time.Time) error {
	l.net.mu.Lock()
	defer l.net.mu.Unlock()
	if l.closed {
		return l.opError("set", net.ErrClosed)
	}

	l.accepts.setDeadline(t)
	return nil
}

// Close resets the connections that were not accepted.
func (l *listener) Close() error {
	l.net.mu.Lock()
	defer l.net.mu.Unlock()
	if l.closed {
		return l.opError("close", net.ErrClosed)
	}
	l.closeLocked((*conn).abort)
	return nil
}

func (l *listener) closeLocked(closeConn func(*conn)) {
	l.closed = true
	l.host.tcp.remove(l)
	for _, c := range l.queue {
		closeConn(c)
	}
	l.queue = nil
	l.accepts.close()
}

// Dial opens a TCP connection to "host:port"; host is an address, a name, or empty for this host. It
// blocks until the other host answers or ctx ends, even while the path is cut or the other host is
// off. It fails with ECONNREFUSED where nothing listens, and with EHOSTUNREACH for an address without
// a [Host].
//
// The addresses of a name are tried in order, each with an equal share of the time that ctx has
// left. If all fail, Dial returns the error of the first address.
func (h *Host) Dial(ctx context.Context, address string) (net.Conn, error) {
	all, err := h.resolveAll(ctx, address, loopback(h.addr))
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}

	var first error
	for i, to := range all {
		if to.Addr().IsUnspecified() {
			to = netip.AddrPortFrom(loopback(to.Addr()), to.Port())
		}

		c, err := h.dialShare(ctx, to, len(all)-i)
		if err == nil {
			return c, nil
		}
		if first == nil {
			first = &net.OpError{Op: "dial", Net: "tcp", Addr: net.TCPAddrFromAddrPort(to), Err: err}
		}
	}
	return nil, first
}

// dialShare dials one of the remaining addresses, with its share of the time.
func (h *Host) dialShare(ctx context.Context, to netip.AddrPort, remaining int) (*conn, error) {
	if deadline, ok := ctx.Deadline(); ok && remaining > 1 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/time.Duration(remaining))
		defer cancel()
	}
	return h.dial(ctx, to)
}

func (h *Host) dial(ctx context.Context, to netip.AddrPort) (*conn, error) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	c, err := h.newConnLocked(to)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, c.reads.wake)
	defer stop()
	c.out.signal(syn)
	for {
		switch {
		case c.closed:
			return nil, net.ErrClosed
		case ctx.Err() != nil:
			c.abort()
			return nil, ctx.Err()
		case c.host.paused:
		case c.established:
			h.net.stats.DialsEstablished++
			return c, nil
		case c.reset:
			h.net.stats.DialsRefused++
			c.detach()
			return nil, os.NewSyscallError("connect", syscall.ECONNREFUSED)
		}
		c.reads.wait()
		if !h.paused && (c.established || c.reset) {
			h.awaitProcessorLocked(ctx)
		}
	}
}

// newConnLocked returns the near end of a connection to be established.
func (h *Host) newConnLocked(to netip.AddrPort) (*conn, error) {
	n := h.net
	if err := h.downLocked(); err != nil {
		return nil, err
	}
	if h.stopped {
		return nil, net.ErrClosed
	}
	n.stats.Dials++
	there := h.pathLocked(to.Addr())
	far := n.hosts[there.to]
	if far == nil {
		return nil, os.NewSyscallError("connect", syscall.EHOSTUNREACH)
	}
	from := netip.AddrPortFrom(h.addr, h.tcp.free())
	if to.Addr().IsLoopback() {
		from = netip.AddrPortFrom(to.Addr(), from.Port())
	}
	there.dials++
	back := far.pathLocked(h.addr)
	near := &conn{net: n, host: h, local: from, remote: to}
	near.peer = &conn{net: n, host: far, local: to, remote: from, peer: near}
	if far != h && n.filters.proxies[to] != noProxy {
		near.peer.proxied, near.peer.remote = true, netip.AddrPortFrom(from.Addr(), proxyPort(from.Port()))
	}
	near.out = halfConn{src: near, dst: near.peer, path: there, back: back, random: newRandom(n.seed, there.pair, there.dials, 1)}
	near.peer.out = halfConn{src: near.peer, dst: near, path: back, back: there, random: newRandom(n.seed, there.pair, there.dials, 2)}
	for _, c := range []*conn{near, near.peer} {
		c.reads.init(&n.mu)
		c.writes.init(&n.mu)
	}
	n.conns = append(n.conns, near)
	return near, nil
}

// handleSyn simulates the remote kernel's response to a connection request.
func (c *conn) handleSyn() {
	l := c.host.tcp.find(c.local)
	if l == nil || c.proxied && c.net.filters.proxies[c.local] == proxyDead {
		c.closed = true
		c.out.reset()
		return
	}
	c.established, c.queued = true, true
	c.net.conns = append(c.net.conns, c)
	l.queue = append(l.queue, c)
	l.accepts.cond.Broadcast()
	c.out.signal(synAck)
}

package memnet

import (
	"context"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"

	"github.com/kith-go/kith/internal/base/late"
)

// Host is a machine on a network, with one address besides its loopback addresses, and one program.
// Its methods are safe for concurrent use.
//
// Errors have the same form as in package net: *net.OpError around net.ErrClosed, os.ErrDeadlineExceeded or a
// syscall.Errno.
type Host struct {
	net      *Network
	addr     netip.Addr
	runQueue late.RunQueue

	// The network's mutex guards the fields below.
	tcp     ports[*listener]
	udp     ports[*packetConn]
	dns     DNS
	lookups waiter // where lookups wait while dns is silent
	paused  bool
	off     bool // without power
	stopped bool // the program was killed and has not opened a socket since
}

// Addr returns the host's address.
func (h *Host) Addr() netip.Addr { return h.addr }

// InMemory does nothing. It tells a node without a cluster key that no other user can connect.
func (h *Host) InMemory() {}

// Listen opens a TCP listener on "ip:port" or, for all of the host's addresses, ":port", "0.0.0.0:port" or "[::]:port".
// Port 0 picks a free port. It fails with EADDRINUSE, EADDRNOTAVAIL for an address of another host, or ENETDOWN without
// power. It does not block; ctx does not affect the listener.
func (h *Host) Listen(ctx context.Context, address string) (net.Listener, error) {
	at, err := h.resolveAddress(ctx, address, netip.IPv6Unspecified())
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Err: err}
	}
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	if at, err = bindLocked(h, &h.tcp, at); err != nil {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Addr: net.TCPAddrFromAddrPort(at), Err: err}
	}
	l := &listener{net: h.net, host: h, local: at}
	l.accepts.init(&h.net.mu)
	h.tcp.add(l)
	return l, nil
}

// ListenPacket opens a UDP socket; the address is as for Listen. Its WriteTo takes a *net.UDPAddr
// or another net.Addr that prints as "ip:port", and fails with EMSGSIZE beyond 65507 bytes.
func (h *Host) ListenPacket(ctx context.Context, address string) (net.PacketConn, error) {
	at, err := h.resolveAddress(ctx, address, netip.IPv6Unspecified())
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: "udp", Err: err}
	}
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	if at, err = bindLocked(h, &h.udp, at); err != nil {
		return nil, &net.OpError{Op: "listen", Net: "udp", Addr: net.UDPAddrFromAddrPort(at), Err: err}
	}
	c := &packetConn{net: h.net, host: h, local: at}
	c.reads.init(&h.net.mu)
	h.udp.add(c)
	return c, nil
}

// resolveAddress returns the first result of resolveAll.
func (h *Host) resolveAddress(ctx context.Context, address string, addr netip.Addr) (netip.AddrPort, error) {
	all, err := h.resolveAll(ctx, address, addr)
	if err != nil {
		return netip.AddrPort{}, err
	}
	return all[0], nil
}

// resolveAll returns the addresses that "host:port" means, at least one; without a host it is addr.
func (h *Host) resolveAll(ctx context.Context, address string, addr netip.Addr) ([]netip.AddrPort, error) {
	host, port, err := splitHostPort(address)
	if err != nil {
		return nil, err
	}

	addrs := []netip.Addr{addr}
	if host != "" {
		if addrs, err = h.Resolve(ctx, host); err != nil {
			return nil, err
		}
	}

	all := make([]netip.AddrPort, len(addrs))
	for i, addr := range addrs {
		all[i] = netip.AddrPortFrom(addr, port)
	}
	return all, ctx.Err()
}

// bindLocked returns the address of a new socket.
func bindLocked[S socket](h *Host, p *ports[S], at netip.AddrPort) (netip.AddrPort, error) {
	if err := h.downLocked(); err != nil {
		return at, err
	}
	if addr := at.Addr(); !addr.IsUnspecified() && !addr.IsLoopback() && addr != h.addr {
		return at, os.NewSyscallError("bind", syscall.EADDRNOTAVAIL)
	}
	at, err := p.choose(at)
	if err != nil {
		return at, os.NewSyscallError("bind", err)
	}
	h.stopped = false
	return at, nil
}

// downLocked returns why the host cannot open sockets.
func (h *Host) downLocked() error {
	switch {
	case h.net.closed:
		return net.ErrClosed
	case h.off:
		return os.NewSyscallError("socket", syscall.ENETDOWN)
	}
	return nil
}

// pathLocked returns the path to an address.
func (h *Host) pathLocked(to netip.Addr) *path {
	if to.IsLoopback() {
		to = h.addr
	}
	return h.net.pathLocked(h.addr, to)
}

// Kill ends the program as SIGKILL does; the machine stays up. Its listeners and packet sockets are closed and its
// connections reset: peers read ECONNRESET, and dials are refused. The program's own calls return net.ErrClosed, and so
// do its dials until it is started again, that is, until Listen, ListenPacket or Start is called. Kill ends a pause.
//
// If the program has read all that had arrived, a real kernel sends a FIN instead of a reset. In that
// case, the peer's error matches both ECONNRESET and io.EOF. Other resets do not match io.EOF.
//
// What remains of the old program must be stopped before the new one starts; the host cannot distinguish them.
func (h *Host) Kill() {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	if !h.off {
		h.paused = false
		h.closeLocked((*conn).kill)
	}
}

// ResetConnections resets the host's established connections, like a firewall that has lost its
// state. Both ends get ECONNRESET at once, even across a cut. Listeners stay.
func (h *Host) ResetConnections() {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()

	for _, c := range h.net.conns {
		if c.host == h && c.established && c.peer.established {
			c.out.deliver(segment{kind: rst})
			c.peer.out.deliver(segment{kind: rst})
		}
	}
}

// PowerOff stops the machine. Nothing leaves it and nothing that arrives is answered: dials to it hang, connections
// neither close nor answer, packets vanish. The program's calls return net.ErrClosed, and new ones ENETDOWN.
func (h *Host) PowerOff() {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	if h.off {
		return
	}
	h.off, h.paused = true, false
	for _, c := range h.net.conns {
		if c.peer.host == h && c.peer.closed {
			c.peer.gone = true // its kernel may still have had something to send
			c.peer.out.dropUnsent()
		}
	}
	h.closeLocked((*conn).vanish)
}

// PowerOn starts a machine that was off, without a program until Listen or ListenPacket is called.
// Connections from before are reset when something arrives on them.
func (h *Host) PowerOn() {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.off = false
	h.net.resumeLocked()
}

// Start starts a program that dials before it listens.
func (h *Host) Start() {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.stopped = false
}

// Pause stops the program as SIGSTOP does; its kernel continues. What arrives is queued. Read, ReadFrom, Accept and
// Dial do not return before Resume, except when the socket is closed, or a deadline or context ends the wait.
//
// The program's goroutines and timers still run. What they write to streams is held until Resume, and
// so is the end of streams that they close; packets that they send are dropped.
func (h *Host) Pause() {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.paused = !h.off
}

// Resume ends a pause.
func (h *Host) Resume() {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.paused = false
	for _, l := range h.tcp.all() {
		l.accepts.cond.Broadcast()
	}
	for _, c := range h.udp.all() {
		c.reads.cond.Broadcast()
	}
	for _, c := range h.net.conns {
		if c.host == h {
			c.reads.cond.Broadcast()
		}
	}
	h.net.resumeLocked()
}

// closeLocked closes all sockets, and connections with closeConn.
func (h *Host) closeLocked(closeConn func(*conn)) {
	h.stopped = true
	for _, l := range h.tcp.all() {
		l.closeLocked(closeConn)
	}
	for _, c := range h.udp.all() {
		c.closeLocked()
	}
	for _, c := range slices.Clone(h.net.conns) {
		if c.host == h && !c.closed {
			closeConn(c)
		}
	}
}

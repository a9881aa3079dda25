package memnet

import (
	"bytes"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"
)

const (
	maxDatagram = 65507
	packetQueue = 1024 // packets that a socket queues
)

type packet struct {
	path     *path
	from, to netip.AddrPort
	body     []byte
}

// packetConn is a UDP socket. The network's mutex guards the second group of fields.
type packetConn struct {
	net   *Network
	host  *Host
	local netip.AddrPort

	queue  []*packet
	reads  waiter
	writes time.Time // deadline
	closed bool
}

func (c *packetConn) bound() netip.AddrPort { return c.local }
func (c *packetConn) LocalAddr() net.Addr   { return net.UDPAddrFromAddrPort(c.local) }

func (c *packetConn) opError(op string, to net.Addr, err error) error {
	return &net.OpError{Op: op, Net: "udp", Source: c.LocalAddr(), Addr: to, Err: err}
}

// ReadFrom drops the part of the packet that does not fit into b, as UDP does.
func (c *packetConn) ReadFrom(b []byte) (int, net.Addr, error) {
	p, err := c.read()
	if err != nil {
		return 0, nil, c.opError("read", nil, err)
	}
	return copy(b, p.body), net.UDPAddrFromAddrPort(p.from), nil
}

func (c *packetConn) read() (*packet, error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	for woken := false; ; {
		switch {
		case c.closed:
			return nil, net.ErrClosed
		case c.reads.expired() && !woken:
			return nil, os.ErrDeadlineExceeded
		case !c.host.paused && len(c.queue) > 0:
			p := c.queue[0]
			c.queue = c.queue[1:]
			return p, nil
		}
		c.reads.wait()
		woken = c.host.resumeLateLocked(&c.reads, len(c.queue) > 0)
	}
}

// WriteTo does not block.
func (c *packetConn) WriteTo(b []byte, addr net.Addr) (int, error) {
	to, err := destination(addr)
	if err == nil {
		err = c.write(b, to)
	}
	if err != nil {
		return 0, c.opError("write", addr, err)
	}
	return len(b), nil
}

func (c *packetConn) write(b []byte, to netip.AddrPort) error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	switch {
	case c.closed:
		return net.ErrClosed
	case !c.writes.IsZero() && !time.Now().Before(c.writes):
		return os.ErrDeadlineExceeded
	case len(b) > maxDatagram:
		return os.NewSyscallError("sendto", syscall.EMSGSIZE)
	}
	if to.Addr().IsUnspecified() {
		to = netip.AddrPortFrom(loopback(to.Addr()), to.Port())
	}
	from, path := c.local.Addr(), c.host.pathLocked(to.Addr())
	switch {
	case from.IsUnspecified() && to.Addr().IsLoopback():
		from = to.Addr()
	case from.IsUnspecified():
		from = c.host.addr
	case from.IsLoopback() && path.from != path.to:
		return os.NewSyscallError("sendto", syscall.EINVAL)
	}
	c.net.sendLocked(packet{path: path, from: netip.AddrPortFrom(from, c.local.Port()), to: to, body: b})
	return nil
}

// sendLocked decides what happens to a packet. Each packet takes four random numbers under all
// conditions, so that one packet's fate does not affect the fate of later packets.
func (n *Network) sendLocked(p packet) {
	c, r := p.path.conditions(), &p.path.random
	loss, jitter, duplicate, jitter2 := r.next(), r.next(), r.next(), r.next()

	n.stats.PacketsSent++
	n.stats.PacketBytesSent += uint64(len(p.body))
	switch {
	case n.hosts[p.path.from].paused:
		n.stats.DroppedByPause++
		return
	case p.path.cut(), p.path.drops(len(p.body), p.to):
		n.stats.DroppedByCut++
		return
	case loss < c.Loss:
		n.stats.DroppedByLoss++
		return
	}

	p.body = bytes.Clone(p.body)
	delay := p.path.transmit(len(p.body)) + c.Delay
	n.sendAfterLocked(delay+scale(c.Jitter, jitter), &p)
	if duplicate < c.Duplicate {
		n.stats.PacketsDuplicated++
		n.sendAfterLocked(delay+scale(c.Jitter, jitter2), &p)
	}
}

func (n *Network) sendAfterLocked(delay time.Duration, p *packet) {
	if delay == 0 {
		n.deliverLocked(p)
		return
	}
	n.scheduleLocked(event{at: n.now() + delay, packet: p})
}

// deliverLocked queues an arriving packet at its socket, if there is one and the path is not cut.
func (n *Network) deliverLocked(p *packet) {
	var c *packetConn
	if to := n.hosts[p.path.to]; to != nil && !to.off {
		c = to.udp.find(p.to)
	}

	switch {
	case p.path.cut():
		n.stats.DroppedByCut++
	case c == nil:
		n.stats.DroppedUnheard++
	case len(c.queue) >= packetQueue:
		n.stats.DroppedByFullQueue++
	default:
		n.stats.PacketsDelivered++
		n.stats.PacketBytesDelivered += uint64(len(p.body))
		c.queue = append(c.queue, p)
		c.reads.cond.Broadcast()
	}
}

func (c *packetConn) Close() error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.closed {
		return c.opError("close", nil, net.ErrClosed)
	}
	c.closeLocked()
	return nil
}

func (c *packetConn) closeLocked() {
	c.closed = true
	c.host.udp.remove(c)
	c.queue = nil
	c.reads.close()
}

func (c *packetConn) SetDeadline(t time.Time) error      { return c.setDeadline(t, true, true) }
func (c *packetConn) SetReadDeadline(t time.Time) error  { return c.setDeadline(t, true, false) }
func (c *packetConn) SetWriteDeadline(t time.Time) error { return c.setDeadline(t, false, true) }

func (c *packetConn) setDeadline(t time.Time, reads, writes bool) error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.closed {
		return c.opError("set", nil, net.ErrClosed)
	}
	if reads {
		c.reads.setDeadline(t)
	}
	if writes {
		c.writes = t
	}
	return nil
}

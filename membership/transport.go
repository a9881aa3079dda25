package membership

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/sockerr"
)

// Transport connects gossip to the control port. Implementations must be safe for concurrent use.
type Transport interface {
	// Addr is the control address to advertise.
	Addr() netip.AddrPort
	// WritePacket sends one datagram, best effort, without blocking for long.
	WritePacket(b []byte, to netip.AddrPort) error
	// Dial opens a stream to the node called name at addr ("host:port"). That node passes the stream
	// to Gossip.HandleStream. Dial fails if a different node answers at addr. The errors may match
	// ErrNamePending or be *NameTakenError.
	Dial(ctx context.Context, name, addr string) (net.Conn, error)
	// Probe asks the node at addr for its identity, with the errors of Dial.
	Probe(ctx context.Context, name, addr string) (Greeting, error)
}

// Greeting identifies a node that was probed or that dialled this one.
type Greeting struct {
	// Name is the node's name.
	Name string
	// Incarnation identifies the node's current run.
	Incarnation Incarnation
	// Addr is the node's control address.
	Addr netip.AddrPort
}

// memberlistTransport adapts Transport to memberlist, which calls it from many
// goroutines, some of them with its locks held.
type memberlistTransport struct{ *Gossip }

var _ memberlist.NodeAwareTransport = memberlistTransport{}

func (t memberlistTransport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	addr := t.transport.Addr()
	return addr.Addr().AsSlice(), int(addr.Port()), nil
}

func (t memberlistTransport) WriteTo(b []byte, addr string) (time.Time, error) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return time.Time{}, fmt.Errorf("membership: packet address: %w", err)
	}
	err = t.transport.WritePacket(b, to)
	return time.Now(), err
}

func (t memberlistTransport) WriteToAddress(b []byte, addr memberlist.Address) (time.Time, error) {
	return t.WriteTo(b, addr.Addr)
}

func (t memberlistTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return t.DialAddressTimeout(memberlist.Address{Addr: addr}, timeout)
}

func (t memberlistTransport) DialAddressTimeout(addr memberlist.Address, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := t.late.With(addr.Name).WithTimeoutCause(t.ctx, timeout, late.Handshake, errors.New("timed out"))
	defer cancel()
	conn, err := t.transport.Dial(ctx, addr.Name, addr.Addr)
	if t.ctx.Err() == nil { // otherwise this node was closed
		// A timeout can be due to one lost packet, a refusal cannot.
		t.members.setReachable(addr.Name, err, sockerr.Refused(err))
	}
	if err != nil {
		return nil, err
	}
	return t.screen(t.closeAtEnd(conn)), nil
}

func (t memberlistTransport) PacketCh() <-chan *memberlist.Packet { return t.packets }
func (t memberlistTransport) StreamCh() <-chan net.Conn           { return t.streams }
func (t memberlistTransport) Shutdown() error                     { return nil }

// closeAtEnd makes Gossip.Close close conn, so that a silent peer does not delay it.
func (g *Gossip) closeAtEnd(conn net.Conn) net.Conn {
	return &stream{conn, g, context.AfterFunc(g.ctx, func() { conn.Close() })}
}

type stream struct {
	net.Conn
	gossip *Gossip
	stop   func() bool
}

// SetDeadline extends the deadline by the allowance for busy nodes. memberlist starts the time of a
// probe before it dials, so the dial has already used part of it.
func (s *stream) SetDeadline(t time.Time) error {
	if !t.IsZero() {
		t = t.Add(s.gossip.late.Allow(0, late.Question))
	}
	return s.Conn.SetDeadline(t)
}

func (s *stream) Close() error {
	s.stop()
	return s.Conn.Close()
}

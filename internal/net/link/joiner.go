package link

import (
	"context"
	"net"
	"net/netip"
)

// Joiner dials control ports for a node that has no control port of its own yet. Its methods are
// safe for concurrent use.
type Joiner struct{ link *Link }

// NewJoiner returns a Joiner. Of cfg it uses Network, Name, Incarnation, Feature,
// OldestFeature, Key, Late and Cluster, which may be "".
// former is the control address that the node had in an earlier run, if any.
func NewJoiner(cfg Config, former netip.AddrPort) (*Joiner, error) {
	l, err := newLink(cfg)
	if err != nil {
		return nil, err
	}

	if !former.IsValid() {
		former = netip.AddrPortFrom(netip.IPv4Unspecified(), 0)
	}
	l.self = Identity{
		Cluster:     cfg.Cluster,
		Name:        cfg.Name,
		Incarnation: cfg.Incarnation,
		Addr:        former,
		Feature:     cfg.Feature,
	}
	return &Joiner{l}, nil
}

// Dial opens a Join connection, for one [Exchange]. It blocks and fails as [Link.Dial] does. The
// caller closes the connection.
func (j *Joiner) Dial(ctx context.Context, addr string) (net.Conn, Identity, error) {
	return j.link.Dial(ctx, Call{Addr: addr, Purpose: Join})
}

// Greet makes the handshake of a Join connection with the node called name, and asks nothing. It
// blocks as [Link.Dial] does, and ignores a failure.
func (j *Joiner) Greet(ctx context.Context, name, addr string) {
	if conn, _, err := j.link.Dial(ctx, Call{Name: name, Addr: addr, Purpose: Join}); err == nil {
		conn.Close()
	}
}

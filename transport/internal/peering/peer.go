package peering

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/net/placeholder"
	"github.com/kith-go/kith/transport"
)

const (
	redialMin = 50 * time.Millisecond
	redialMax = time.Second
	// ConnectTimeout limits the TCP handshake.
	ConnectTimeout = 2 * time.Second
	// GreetTimeout limits the time from the TCP handshake to the welcome of the peer.
	GreetTimeout = 5 * time.Second
	// AckTimeout limits how long TCP waits until the other end takes data. It detects clients whose host is gone:
	// the kernel sends no keepalive probes while data is in flight, and gives up after a quarter of an hour.
	AckTimeout = time.Minute
)

var errSilent = fmt.Errorf("%w: the connection was accepted, but the peer did not answer", transport.ErrUnreachable)

// Connection is a connection that an engine has dialed.
type Connection interface {
	Link
	// Run moves messages between the connection and s, until the connection ends, and returns the
	// reason.
	Run(s *Session) error
}

// peer is a listed peer. While it has a context, a goroutine keeps this node connected to it.
type peer struct {
	node           *Node
	name, endpoint string
	ctx            context.Context // ends when this endpoint is not to be dialed any more
	stop           context.CancelFunc
	seen           chan struct{} // has a value if the peer has dialed this node; nil without ctx
}

func (p *peer) keepConnected() {
	backoff := retry.Backoff{Min: redialMin, Max: redialMax}
	for p.ctx.Err() == nil {
		opened := false
		addresses, err := p.node.resolve(p.ctx, p.endpoint)
		if err == nil {
			opened, err = p.connect(addresses)
		}
		if opened {
			backoff.Reset()
		} else if p.ctx.Err() == nil {
			p.node.setup.OnDialError(p.name, unreachable(err))
		}

		select {
		case <-time.After(retry.Jitter(backoff.Next())):
		case <-p.seen: // the peer is back, and must learn of this node's subscriptions before it publishes
		case <-p.ctx.Done():
		}
	}
}

// connect dials the addresses in turn until the peer answers at one of them. It returns when that
// connection has ended.
func (p *peer) connect(addresses []string) (opened bool, err error) {
	for _, address := range addresses {
		var c Connection
		if c, err = p.node.cfg.Dial(p.ctx, address); err != nil {
			continue
		}
		if opened, err = p.run(c); opened || p.ctx.Err() != nil {
			return opened, err
		}
	}
	return false, err
}

func (p *peer) run(c Connection) (opened bool, err error) {
	s := p.node.newSession(c, p.endpoint)
	s.dialed = p.name
	hello := Greeting{From: p.node.setup.Self, Heartbeat: p.node.heartbeat, To: p.name, Abilities: p.node.setup.Abilities}
	if cluster := p.node.setup.Cluster; cluster != nil {
		hello.ClusterID = cluster.ClusterID()
	}
	s.out.urgent = []Message{{Frame: AppendHello(make([]byte, Headroom), hello)}}
	p.node.add(p.ctx, s)
	err = c.Run(s)
	s.Closed(unreachable(err))
	return s.in.receiver != nil, s.Cause()
}

// resolve returns the addresses of an endpoint "tcp://host:port".
func (n *Node) resolve(ctx context.Context, endpoint string) ([]string, error) {
	hostPort, ok := strings.CutPrefix(endpoint, "tcp://")
	if !ok {
		return nil, fmt.Errorf("the endpoint %q does not begin with tcp://", endpoint)
	}
	host, port, err := net.SplitHostPort(hostPort)
	if err != nil {
		return nil, err
	}
	if err := placeholder.Check(hostPort); err != nil {
		return nil, err
	}

	ctx, cancel := n.late.WithTimeout(ctx, ConnectTimeout, late.RoundTrip)
	defer cancel()
	found, err := n.lookUp(ctx, host)
	if err != nil {
		return nil, err
	}
	addresses := make([]string, 0, len(found))
	for _, ip := range found {
		addresses = append(addresses, net.JoinHostPort(ip.Unmap().String(), port))
	}
	return addresses, nil
}

// lookUp returns the addresses of a host, at least one.
func (n *Node) lookUp(ctx context.Context, host string) ([]netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip}, nil
	}

	found, err := n.cfg.Resolve(ctx, host)
	if err == nil && len(found) == 0 {
		err = fmt.Errorf("the host %s has no address", host)
	}
	return found, err
}

// unreachable wraps err in transport.ErrUnreachable, unless it already says why the peer is gone.
func unreachable(err error) error {
	for _, known := range []error{transport.ErrUnreachable, transport.ErrPeerRestarted, transport.ErrClosed} {
		if err == nil || errors.Is(err, known) {
			return err
		}
	}
	return fmt.Errorf("%w: %w", transport.ErrUnreachable, err)
}

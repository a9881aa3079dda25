package inproc

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/kith-go/kith/transport"
)

// resolveTimeout limits a lookup, as in the engines with sockets.
const resolveTimeout = 2 * time.Second

// SetResolver makes the engine look up the host of a peer's endpoint "tcp://host:port" before each
// attempt, and dial "tcp://ip:port" for each address in turn. Without it, endpoints are plain text.
// It must be called before Start.
func (e *Engine) SetResolver(resolve func(ctx context.Context, host string) ([]netip.Addr, error)) {
	e.resolve = resolve
}

// dialAny makes one attempt to connect to each address of a peer, until one succeeds.
func (e *Engine) dialAny(ctx context.Context, to transport.Address) (c *conn, err error) {
	endpoints, err := e.endpointsOf(ctx, to.Endpoint)
	for _, to.Endpoint = range endpoints {
		if c, err = e.dial(ctx, to); err == nil {
			break
		}
	}
	return c, err
}

// endpointsOf resolves the host name in an endpoint, and returns at least one endpoint.
func (e *Engine) endpointsOf(ctx context.Context, endpoint string) ([]string, error) {
	hostPort, isTCP := strings.CutPrefix(endpoint, "tcp://")
	host, port, err := net.SplitHostPort(hostPort)
	if _, notIP := netip.ParseAddr(host); e.resolve == nil || !isTCP || err != nil || notIP == nil {
		return []string{endpoint}, nil
	}

	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	ips, err := e.resolve(ctx, host)
	if err != nil {
		return nil, err
	}
	if len(ips) == 0 {
		return nil, fmt.Errorf("the host %s has no address", host)
	}

	var all []string
	for _, ip := range ips {
		all = append(all, "tcp://"+net.JoinHostPort(ip.String(), port))
	}
	return all, nil
}

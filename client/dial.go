package client

import (
	"context"
	"crypto/tls"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/net/keepalive"
	"github.com/kith-go/kith/internal/net/lookup"
)

// dialTimeout limits the TCP handshake.
const dialTimeout = 5 * time.Second

// dial connects to the address of a URL, which may stand for a unix socket. The timeout includes the
// lookup only if the client has an agent that it reaches without DNS.
func (s setup) dial(ctx context.Context, network, addr string, timeout time.Duration) (conn net.Conn, err error) {
	dialer := &net.Dialer{Timeout: timeout}
	if network, addr = socketAddress(network, addr); s.needsDNS {
		conn, err = lookup.Dial(ctx, dialer, network, addr)
	} else {
		conn, err = dialer.DialContext(ctx, network, addr)
	}

	keepalive.Set(conn)
	return conn, err
}

// dialTLS is dial with a TLS handshake. It takes ownership of config.
func (s setup) dialTLS(ctx context.Context, network, addr string, config *tls.Config) (net.Conn, error) {
	conn, err := s.dial(ctx, network, addr, handshakeTimeout)
	if err != nil {
		return nil, err
	}
	if config.ServerName == "" {
		config.ServerName, _, _ = net.SplitHostPort(addr)
	}

	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	secure := tls.Client(conn, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, err
	}
	return secure, nil
}

// allNeedDNS reports whether every agent address has a host name.
func allNeedDNS(bases []string) bool {
	return !slices.ContainsFunc(bases, func(base string) bool {
		u, err := url.Parse(base)
		return err != nil || !strings.HasPrefix(u.Scheme, "http") || !lookup.Needed(u.Hostname())
	})
}

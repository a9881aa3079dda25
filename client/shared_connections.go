package client

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"time"

	"github.com/kith-go/kith/internal/api/httpwire"
)

// With HTTP/2, many key watches share one connection. The streams of held slots also use it if the
// agent has no room for more connections. Other requests never use it, because agents tie sessions
// to connections.

const (
	// ownConnections is the number of watches per agent that get their own connection.
	ownConnections = 8
	// streamWindow is how many bytes a watch on a shared connection may leave unread. Package http
	// allows less than 4 MiB for the whole connection.
	streamWindow = 40 << 10
	// http2Timeout limits the check whether an agent speaks HTTP/2, and http2ResultAge how long its
	// result is used.
	http2Timeout   = 2 * time.Second
	http2ResultAge = time.Second
)

// newSharedClient returns a client like c.http that uses only HTTP/2.
func (c *Client) newSharedClient() (*http.Client, error) {
	transport := c.newTransport()
	transport.Protocols = new(http.Protocols)
	transport.Protocols.SetHTTP2(true)
	transport.Protocols.SetUnencryptedHTTP2(true)
	transport.HTTP2 = &http.HTTP2Config{
		// Do not ping earlier: watches must report a silent agent as silent, not as a lost
		// connection.
		SendPingTimeout: c.silence,
		// Watches that are not read must not use up the buffer of the connection.
		MaxReceiveBufferPerStream:     streamWindow,
		MaxReceiveBufferPerConnection: streamWindow * httpwire.SharedStreams,
	}

	onlyHTTP2 := c.setup
	if onlyHTTP2.tls = c.setup.tls.Clone(); onlyHTTP2.tls == nil {
		onlyHTTP2.tls = new(tls.Config)
	}
	onlyHTTP2.tls.NextProtos = []string{"h2"}
	return &http.Client{Transport: transport, CheckRedirect: c.http.CheckRedirect}, onlyHTTP2.configureTLS(transport)
}

// httpClient returns the client that sends a request, which lasts until ctx ends. It may block for
// http2Timeout.
func (c *Client) httpClient(ctx context.Context, to *agent, r request) *http.Client {
	if !r.shareable && !r.shared || c.shared == nil || c.id != "" {
		return c.http
	}

	if r.shareable {
		watches := to.watches.Add(1)
		context.AfterFunc(ctx, func() { to.watches.Add(-1) })
		if watches <= ownConnections {
			return c.http
		}
	}

	check := func() error { return c.checkHTTP2(ctx, to) }
	if to.http2.result(ctx, time.Now().Add(-http2ResultAge), check) != nil {
		return c.http
	}
	return c.shared
}

// checkHTTP2 returns nil if the agent answers with HTTP/2. Many reverse proxies do not.
func (c *Client) checkHTTP2(ctx context.Context, to *agent) error {
	ctx, cancel := context.WithTimeout(ctx, http2Timeout)
	defer cancel()

	req, err := c.newHTTPRequest(ctx, to, request{path: "/livez"}, requestTimes{}, 1)
	if err != nil {
		return err
	}
	if proxy, _ := proxyFor(req); proxy != nil {
		return errors.ErrUnsupported
	}

	resp, err := c.shared.Do(req)
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

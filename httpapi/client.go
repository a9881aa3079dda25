package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/node/boottime"
	"github.com/kith-go/kith/internal/redact"
)

// Client sends requests to the HTTP API of an agent. It is safe for concurrent use.
//
// The methods for keys and messages mean the same as those of [kv.Store] and [kith.Node]. Errors contain the outcome,
// see [kith.OutcomeOf], and match the errors that the agent's node returned: kith.ErrNoQuorum, kv.ErrTooLarge, a
// *kv.ConflictError and so on. An [*UnreachableError] means that no agent replied, and a [*ReplyError] that it
// refused the request. Without a deadline in the context, the agent waits eight seconds for the cluster.
//
// A client with several addresses uses the agent that replied last. If that cannot be reached, is
// closing or has no majority, it sends the request to the next one. A change that may have been
// made is never sent again; its outcome is unknown.
type Client struct {
	bases   []string      // scheme://host:port[/path], without a slash at the end, or unix:PATH
	current *atomic.Int32 // index of the address in use
	token   string
	id      string // X-Client-Id, "" for none
	session uint64 // X-Session, 0 for none
	stale   bool   // reads are answered from the agent's own copy
	http    *http.Client
	clock   func() time.Duration // measures the deadlines of sessions
	silence time.Duration        // after which a stream without events or heartbeats is considered dead
}

// NewClient returns a client for the API at base: "host:port", "host" (with the port of
// [DefaultAddr]), or a URL, whose path is put before every route, or "unix:" and the path of a socket; or several of these, separated by
// commas. The token is sent with every request; "" sends none. NewClient opens no connection.
func NewClient(base, token string) (*Client, error) {
	var bases []string
	for address := range strings.SplitSeq(base, ",") {
		u := strings.TrimSpace(address)
		var err error
		if !strings.HasPrefix(u, socketScheme) {
			u, err = parseBase(u)
		}
		if err != nil {
			return nil, fmt.Errorf("httpapi: invalid address of an API (want host:port or a URL, such as %s): %w", DefaultAddr, err)
		}
		bases = append(bases, u)
	}
	if strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return nil, errors.New("httpapi: the token contains white space or characters that are not ASCII")
	}
	return &Client{
		bases: bases, current: new(atomic.Int32), token: token, clock: boottime.Clock(), silence: 3 * heartbeatInterval,
		http: &http.Client{
			Transport: &http.Transport{
				Proxy: proxyFor, DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
					return dialSocket(ctx, &net.Dialer{Timeout: 5 * time.Second}, network, addr)
				},
				ForceAttemptHTTP2: true, TLSHandshakeTimeout: 10 * time.Second, IdleConnTimeout: 90 * time.Second, MaxIdleConnsPerHost: 64,
			},
			// The API never redirects, and the token must not go to another server.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}, nil
}

// parseBase returns the URL of an API. Its errors do not repeat the address, which may contain a password.
func parseBase(base string) (string, error) {
	if base == "" {
		return "", errors.New("it is empty")
	}
	if redact.HasKey(base) {
		return "", errors.New("it contains a cluster key")
	}
	if !strings.Contains(base, "://") {
		if host, port, err := net.SplitHostPort(base); err != nil {
			_, port, _ = net.SplitHostPort(DefaultAddr)
			base = net.JoinHostPort(strings.Trim(base, "[]"), port)
		} else if host == "" {
			base = net.JoinHostPort("127.0.0.1", port)
		}
		base = "http://" + base
	}
	u, err := redact.ParseURL(base)
	switch {
	case err != nil:
		return "", err
	case u.Scheme != "http" && u.Scheme != "https":
		return "", fmt.Errorf("the scheme %q is neither http nor https", u.Scheme)
	case u.Hostname() == "":
		return "", errors.New("the host is missing")
	case u.User != nil:
		return "", errors.New("it contains a user; use a token instead")
	case u.RawQuery != "" || u.Fragment != "":
		return "", errors.New("it contains a query or a fragment")
	}
	return u.Scheme + "://" + u.Host + strings.TrimRight(u.EscapedPath(), "/"), nil
}

// URL returns the address of the API in use, such as "http://127.0.0.1:2033".
func (c *Client) URL() string { return c.bases[c.current.Load()] }

// As returns a client with this ID, for which lists mark the slots of the client with the same ID.
// It shares c's connections. "" means no ID.
func (c *Client) As(id string) *Client {
	as := *c
	as.id, as.session = id, 0
	return &as
}

// Stale returns a client whose reads are answered from the agent's own copy, like those of
// [kv.Store.Stale]. It shares c's connections.
func (c *Client) Stale() *Client {
	stale := *c
	stale.stale = true
	return &stale
}

// Close closes idle connections. The client stays usable.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Nodes returns the nodes of the cluster as the agent sees them.
func (c *Client) Nodes(ctx context.Context) (nodes Nodes, err error) {
	_, err = c.decode(ctx, clientRequest{op: "list nodes", path: "/nodes"}, &nodes)
	return nodes, err
}

// Peers returns the list of peers in force at the agent.
func (c *Client) Peers(ctx context.Context) (list Peers, err error) {
	_, err = c.decode(ctx, clientRequest{op: "get peers", path: "/peers"}, &list)
	return list, err
}

// AgreedPeers returns the list that the cluster has agreed on, with all edits that were made before. It needs a majority of the voters.
func (c *Client) AgreedPeers(ctx context.Context) (list Peers, err error) {
	_, err = c.decode(ctx, clientRequest{op: "get agreed peers", path: "/peers", query: url.Values{"agreed": {"true"}}}, &list)
	return list, err
}

// Status returns the state of the agent's node.
func (c *Client) Status(ctx context.Context) (status Status, err error) {
	_, err = c.decode(ctx, clientRequest{op: "get status", path: "/status"}, &status)
	return status, err
}

// Limits returns the limits of the cluster.
func (c *Client) Limits(ctx context.Context) (limits kith.Limits, err error) {
	_, err = c.decode(ctx, clientRequest{op: "get limits", path: "/limits"}, &limits)
	return limits, err
}

// SetLimits changes the limits that are named in changes, as in the JSON form of [kith.Limits], and returns all
// limits. 0 restores a default. For an unknown name or a value out of range the error is [kv.ErrInvalid].
func (c *Client) SetLimits(ctx context.Context, changes map[string]uint64) (limits kith.Limits, err error) {
	body, err := json.Marshal(changes)
	if err == nil {
		_, err = c.decode(ctx, clientRequest{op: "set limits", method: http.MethodPut, path: "/limits", body: body}, &limits)
	}
	return limits, err
}

// Sessions returns the sessions of clients.
func (c *Client) Sessions(ctx context.Context) (list []SessionInfo, err error) {
	_, err = c.decode(ctx, clientRequest{op: "list sessions", path: "/sessions"}, &list)
	return list, err
}

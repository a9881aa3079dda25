package impatient

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/forward"
	"github.com/kith-go/kith/internal/base/outcome"
)

const acceptEvents = "Accept: text/event-stream"

var httpCalls = []call{
	{"forward.Leader", func(c *caller) error { return c.serve(c.toLeader, "/leader/echo", c.largeBody()) }},
	{"forward.Owner", func(c *caller) error { return c.serve(c.toOwner, "/owner/echo", nil) }},
	{"forward.Handler.Serve", func(c *caller) error {
		leaders := c.Group(c.id)
		return expect(leaders.Lead(c.ctx(), 1, func(ctx context.Context) error {
			defer time.AfterFunc(aWhile, c.giveUp).Stop()
			return errors.Join(forward.Leader(c.Node, leaders).Serve(ctx, c.application()), ctx.Err())
		}), context.Canceled)
	}},

	{"hang up on a forwarded GET", func(c *caller) error { return c.send(c.webAddr, "GET /leader/ignore?"+c.id, nil) }},
	{"hang up on a forwarded download", func(c *caller) error { return c.send(c.webAddr, "GET /owner/download?"+c.id, nil) }},
	{"hang up on forwarded events", func(c *caller) error { return c.send(c.webAddr, "GET /leader/events?"+c.id, nil, acceptEvents) }},
	{"hang up on an upgraded connection", func(c *caller) error {
		return c.send(c.webAddr, "GET /owner/upgrade?"+c.id, nil, "Connection: Upgrade", "Upgrade: echo")
	}},

	{"hang up on a write", func(c *caller) error { return c.claim(c.send(c.apiAddr, "PUT /data/"+c.key(), c.body())) }},
	{"hang up on an Add", func(c *caller) error { return c.claim(c.send(c.apiAddr, "POST /data/"+c.counter()+"?add=1", nil)) }},
	{"hang up on a large write", func(c *caller) error { return c.send(c.apiAddr, "PUT /data/large", c.largeBody()) }},
	{"hang up on a large read", func(c *caller) error { return c.send(c.apiAddr, "GET /data/large", nil) }},
	{"hang up on a lock", func(c *caller) error { return c.send(c.apiAddr, "POST /locks/"+c.id, nil) }},
	{"hang up on a group", func(c *caller) error { return c.send(c.apiAddr, "POST /groups/"+c.id, c.body(), "X-Client-Id: "+c.id) }},
	{"hang up on a served function", func(c *caller) error { return c.send(c.apiAddr, "GET /serve/"+c.id, nil, acceptEvents) }},
	{"hang up on a backup", func(c *caller) error { return c.send(c.apiAddr, "GET /backup", nil) }},
	{"hang up on the metrics", func(c *caller) error { return c.send(c.apiAddr, "GET /metrics", nil) }},

	{"write without cancellation", func(c *caller) error { return c.send(c.webAddr, "PUT /detached/api/data/large", c.largeBody()) }},
	{"call without cancellation", func(c *caller) error {
		return c.claim(c.send(c.webAddr, "POST /detached/api/functions/echo", c.body()))
	}},
}

// uploadCalls need real time. Package http holds a mutex while it reads a body or writes HTTP/2, and
// virtual time stands still while another goroutine waits for that mutex.
var uploadCalls = []call{
	{"forward to a leader", func(c *caller) error { return c.post(c.http1, "/leader/echo") }},
	{"forward to an owner", func(c *caller) error { return c.post(c.http1, "/owner/echo") }},
	{"forward with HTTP/2", func(c *caller) error { return c.post(c.http2, "/leader/echo") }},
	{"forward both ways at once", func(c *caller) error { return c.post(c.http2, "/owner/duplex") }},
	{"forward without cancellation", func(c *caller) error { return c.post(c.http1, "/detached/leader/echo") }},

	{"hang up on a forwarded upload", func(c *caller) error { return c.send(c.webAddr, "POST /leader/echo?"+c.id, c.largeBody()) }},
	{"hang up on an unread upload", func(c *caller) error { return c.send(c.webAddr, "POST /owner/ignore?"+c.id, c.body()) }},
	{"hang up on 100 Continue", func(c *caller) error {
		return c.send(c.webAddr, "POST /leader/echo?"+c.id, c.body(), "Expect: 100-continue")
	}},
}

// serve calls a handler without a server, and so sees its reply to a caller that has given up.
func (c *caller) serve(h http.Handler, path string, body []byte) error {
	reply := httptest.NewRecorder()
	h.ServeHTTP(reply, httptest.NewRequestWithContext(c.ctx(), "POST", path+"?"+c.id, bytes.NewReader(body)))
	return c.claim(statusError(reply.Result()))
}

// post sends a large body to the program, which returns it.
func (c *caller) post(via http.RoundTripper, path string) error {
	sent := c.largeBody()
	resp, err := via.RoundTrip(must(http.NewRequestWithContext(c.ctx(), "POST", "http://"+c.webAddr+path+"?"+c.id, bytes.NewReader(sent))))
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	reply, err := io.ReadAll(resp.Body)
	return c.echoed(sent, reply, errors.Join(statusError(resp), c.hideCause(err)))
}

// send makes a request on a connection of its own. It hangs up after the reply's header at the latest.
func (c *caller) send(addr, line string, body []byte, headers ...string) error {
	headers = append(headers, "Host: localhost", "Authorization: Bearer "+token, fmt.Sprint("Content-Length: ", len(body)))
	head := line + " HTTP/1.1\r\n" + strings.Join(headers, "\r\n") + "\r\n\r\n"

	conn := c.sendAndHangUp("tcp", addr, []byte(head), body)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return err
	}
	return statusError(resp)
}

// sendAndHangUp sends each part in two halves. The connection is closed or reset when the caller gives up.
func (c *caller) sendAndHangUp(network, addr string, parts ...[]byte) net.Conn {
	conn := must(c.dial(c.patient, network, addr))
	if tcp, ok := conn.(*net.TCPConn); ok && rand.N(2) == 0 {
		tcp.SetLinger(0)
	}
	context.AfterFunc(c.ctx(), func() { conn.Close() })

	for _, part := range parts {
		for half := range slices.Chunk(part, len(part)/2+1) {
			if c.ctx().Err() == nil {
				conn.Write(half) // after an error, reading fails too
			}
		}
	}
	return conn
}

// statusError returns the error of a reply, with the outcome that package forward has stated.
func statusError(resp *http.Response) error {
	switch {
	case resp.StatusCode <= http.StatusOK:
		return nil
	case resp.Header.Get("Kith-Outcome") == "not-done":
		return &outcome.Error{Outcome: outcome.NotDone, Err: errors.New(resp.Status)}
	}
	return errors.New(resp.Status)
}

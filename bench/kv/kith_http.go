package main

import (
	"context"
	"fmt"
	"net/http"

	"github.com/valyala/fasthttp"

	"github.com/kith-go/kith/bench/harness"
	kithclient "github.com/kith-go/kith/client"
)

// httpClient uses kith's HTTP API with one connection for each active caller. Its client is fasthttp: net/http takes more
// CPU time for a request than the node.
type httpClient struct {
	harness.NoProber // the nodes themselves are probed
	members          []harness.Member
	http             *fasthttp.Client
	size             int // the number of clients that watchers share
}

func kithLoad(_ context.Context, s harness.Spec) (client, func(), error) {
	c := &fasthttp.Client{MaxConnsPerHost: 1024}
	return &httpClient{members: s.Members, http: c, size: s.Conns}, c.CloseIdleConnections, nil
}

// resized implements resizer.
func (c *httpClient) resized(ctx context.Context, n int) (client, func(), error) {
	return kithLoad(ctx, harness.Spec{Members: c.members, Conns: n})
}

func (c *httpClient) conns(_ context.Context, node, n int) ([]conn, error) {
	url := "http://" + c.members[node].ExtraAddr()
	conns := make([]conn, n)
	for i := range conns {
		if i >= c.size {
			conns[i] = conns[i%c.size]
			continue
		}

		library, err := kithclient.New(url, "")
		if err != nil {
			return nil, err
		}
		conns[i] = libraryConn{httpConn{c.http, url}, library}
	}
	return conns, nil
}

type httpConn struct {
	client *fasthttp.Client
	url    string
}

func (c httpConn) put(ctx context.Context, key string, value []byte) error {
	return c.do(ctx, http.MethodPut, "/data/"+key, value)
}

func (c httpConn) read(ctx context.Context, key string) error {
	return c.do(ctx, http.MethodGet, "/data/"+key, nil)
}

func (c httpConn) readLocal(ctx context.Context, key string) error {
	return c.do(ctx, http.MethodGet, "/data/"+key+"?stale=true", nil)
}

// libraryConn watches and lists through package client.
type libraryConn struct {
	httpConn
	library *kithclient.Client
}

// watch implements watcher.
func (c libraryConn) watch(ctx context.Context, key string, changed func()) error {
	defer c.library.Close()
	for change, err := range c.library.WatchKey(ctx, key, 0) {
		if err != nil {
			return err
		}
		if change.Last && !change.Existing {
			changed()
		}
	}
	return ctx.Err()
}

// do sends a request and reads the whole reply. Of ctx it uses the deadline.
func (c httpConn) do(ctx context.Context, method, path string, body []byte) (err error) {
	q, a := fasthttp.AcquireRequest(), fasthttp.AcquireResponse()
	defer fasthttp.ReleaseRequest(q)
	defer fasthttp.ReleaseResponse(a)
	q.Header.SetMethod(method)
	q.SetRequestURI(c.url + path)
	q.SetBodyRaw(body)
	if deadline, ok := ctx.Deadline(); ok {
		err = c.client.DoDeadline(q, a, deadline)
	} else {
		err = c.client.Do(q, a)
	}
	if err == nil && a.StatusCode() != http.StatusOK {
		err = fmt.Errorf("%d: %s", a.StatusCode(), a.Body())
	}
	return err
}

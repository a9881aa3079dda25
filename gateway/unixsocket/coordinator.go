package unixsocket

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/api/serving"
	"github.com/kith-go/kith/internal/net/access"
	"github.com/kith-go/kith/internal/net/acomm"
	"github.com/kith-go/kith/transport"
)

// ackDelay is how long the gateway delays acknowledging a request for another node, so that it can
// still report that no node handles the function.
const ackDelay = 100 * time.Millisecond

var (
	errNoTask      = errors.New("request missing task")
	errNoProviders = errors.New("no providers available for task")
)

// accept accepts requests for any function of the cluster.
func (g *gateway) accept(payload []byte) (acomm.Response, func()) {
	var run func()
	r, err := acomm.DecodeRequest(payload)
	if r.Task == "" && r.ID != "" {
		err = errNoTask
	}
	if err == nil {
		run, err = g.route(r)
	}
	ack := acomm.Response{ID: r.ID}
	if err != nil {
		ack.Error = err.Error()
	}
	return ack, run
}

// route passes a request to the first socket of this machine that accepts it. If there is none, it
// calls any node, and the returned function waits for the reply.
func (g *gateway) route(r acomm.Request) (run func(), err error) {
	sockets, local := g.socketsOf(r.Task), r
	tracked := len(sockets) > 0 && r.ResponseHook.Scheme != "unix" // only the gateway communicates with other machines
	if tracked {
		if err := g.responses.Track(r.ID, 0, func(response acomm.Response) { g.respond(r.ResponseHook, response) }); err != nil {
			return nil, err
		}
		local.ResponseHook = g.responses.URL()
	}
	_, refused := g.send(g.calls, sockets, local)
	if refused == nil {
		return nil, nil
	}
	if tracked {
		g.responses.Forget(r.ID)
	}
	if !errors.Is(refused, acomm.ErrNoAck) {
		run = g.callCluster(r)
	}
	if run == nil {
		return nil, refused
	}
	return run, nil
}

// callCluster begins to call a function on any node. The returned function waits for the reply and
// sends it to the hook; it is nil if no node handles the function.
func (g *gateway) callCluster(r acomm.Request) (run func()) {
	var reply transport.Message
	var failure error
	done := make(chan struct{})
	g.running.Go(func() {
		defer close(done)
		ctx, cancel := context.WithTimeout(g.calls, g.TimeLimit)
		defer cancel()
		reply, failure = g.node.Call(ctx, r.Task, r.Args)
	})
	select {
	case <-done:
		if errors.Is(failure, transport.ErrNoHandler) {
			return nil
		}
	case <-time.After(ackDelay):
	}
	return func() {
		<-done
		g.respond(r.ResponseHook, g.response(r.ID, reply, failure))
	}
}

const openRemedy = "let everyone in with --socket-open (unixsocket.Options.Open)"

// isExposed reports whether other machines can reach ln, which may be nil.
func isExposed(ln net.Listener) bool {
	if ln == nil {
		return false
	}
	addr, ok := ln.Addr().(*net.TCPAddr)
	return ok && !addr.IP.IsLoopback()
}

// serveHTTP serves requests and streams on g.HTTP, if there is one. The returned function stops
// serving.
func (g *gateway) serveHTTP() (stop func(context.Context)) {
	if g.HTTP == nil {
		return func(context.Context) {}
	}
	streams := acomm.StreamHandler(g.isStream)
	server := &http.Server{
		ReadHeaderTimeout: acomm.Timeout,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			local, _ := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
			if err := g.rule.Admit(access.Caller{Local: local, Remote: r.RemoteAddr}); err != nil {
				http.Error(w, err.Error()+", and this port serves only the node's own user and root; "+openRemedy, http.StatusForbidden)
			} else if r.URL.Path == g.streams.Path {
				streams(w, r)
			} else {
				g.acceptHTTP(w, r)
			}
		}),
	}
	shutdown := serving.DropUnused(server)
	g.running.Go(func() {
		if err := server.Serve(g.HTTP); !errors.Is(err, http.ErrServerClosed) {
			g.Logger.Error("the HTTP entry has failed", "error", err)
		}
	})
	return func(ctx context.Context) {
		_ = shutdown(ctx)
		_ = server.Close()
	}
}

// acceptHTTP accepts a request as the body of any HTTP request, except from web pages. The status
// is otherwise always 200, as in the original coordinator.
func (g *gateway) acceptHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Origin") != "" {
		http.Error(w, "requests from web pages are refused", http.StatusForbidden)
		return
	}
	var ack acomm.Response
	var run func()
	payload, err := io.ReadAll(http.MaxBytesReader(w, r.Body, acomm.MaxFrame))
	if err != nil {
		ack.Error = err.Error()
	} else {
		ack, run = g.accept(payload)
	}
	data, _ := json.Marshal(ack) // never fails
	w.Header().Set("Content-Length", strconv.Itoa(len(data)))
	_, _ = w.Write(data)
	_ = http.NewResponseController(w).Flush() // before the response is sent to the hook
	if run != nil {
		g.running.Go(run)
	}
}

// isStream reports whether u is a socket in the directory of streams.
func (g *gateway) isStream(u *url.URL) bool {
	root, err := filepath.EvalSymlinks(filepath.Join(g.Dir, streamDir))
	if err != nil || u.Scheme != "unix" {
		return false
	}
	dir, err := filepath.EvalSymlinks(filepath.Dir(u.Path))
	return err == nil && strings.HasPrefix(dir+"/", root+"/")
}

// streamsURL returns the URL under which other machines read streams. If ln listens on all
// addresses, the URL has the first address that is not a loopback address.
func streamsURL(ln net.Listener) *url.URL {
	if ln == nil {
		return nil
	}
	host := ln.Addr().String()
	if addr, ok := ln.Addr().(*net.TCPAddr); ok && addr.IP.IsUnspecified() {
		host = net.JoinHostPort(ownAddress(), strconv.Itoa(addr.Port))
	}
	return &url.URL{Scheme: "http", Host: host, Path: "/stream"}
}

func ownAddress() string {
	addresses, _ := net.InterfaceAddrs()
	for _, a := range addresses {
		if n, ok := a.(*net.IPNet); ok && !n.IP.IsLoopback() && n.IP.To4() != nil {
			return n.IP.String()
		}
	}
	return "127.0.0.1"
}

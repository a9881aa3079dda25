package programs

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith/forward"
	"github.com/kith-go/kith/kithtest/memnet"
)

// site is a web service whose requests run on the leader of a group, at first alpha.
type site struct {
	*program
	ctx     context.Context
	running sync.WaitGroup
	network *memnet.Network // of HTTP
	browser *http.Client
}

// middleware runs outside of forward.Handler.
type middleware func(w http.ResponseWriter, r *http.Request, next http.Handler)

func passOn(w http.ResponseWriter, r *http.Request, next http.Handler) { next.ServeHTTP(w, r) }

// entries are the leader and a node that forwards.
var entries = []string{"alpha", "charlie"}

func runSite(t *testing.T, outer middleware, inner http.HandlerFunc, main func(*site)) {
	run(t, func(p *program) {
		ctx, cancel := context.WithCancel(p.t.Context())
		s := &site{program: p, ctx: ctx, network: memnet.New(1)}
		defer s.network.Close()
		defer s.running.Wait()
		defer cancel()

		host := s.network.Host(netip.MustParseAddr("10.9.9.9"))
		dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return host.Dial(ctx, addr) }
		s.browser = &http.Client{Transport: &http.Transport{DialContext: dial}}
		defer s.browser.CloseIdleConnections()

		p.deploy(func(name string) { s.serve(name, outer, inner) })
		main(s)
	})
}

func (s *site) serve(name string, outer middleware, inner http.Handler) {
	web := s.Node(name).Group("web")
	front := forward.Leader(s.Node(name), web)
	s.running.Go(func() { web.Lead(s.ctx, 1, func(ctx context.Context) error { return front.Serve(ctx, inner) }) })

	listener, err := s.network.Host(s.Addr(name)).Listen(s.ctx, s.Addr(name).String()+":80")
	s.must(err)
	server := &http.Server{
		Handler:     http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { outer(w, r, front) }),
		ReadTimeout: 5 * time.Second,
	}
	s.running.Go(func() { server.Serve(listener) })
	context.AfterFunc(s.ctx, func() { server.Close() })
}

// get returns a request to a node, which must end with status 200 and the body want.
func (s *site) get(name, path, want string) operation {
	return func(ctx context.Context, _ int) error {
		r, err := http.NewRequestWithContext(ctx, "GET", "http://"+s.Addr(name).String()+path, nil)
		if err != nil {
			return err
		}
		reply, err := s.browser.Do(r)
		if err != nil {
			return err
		}
		defer reply.Body.Close()

		body, err := io.ReadAll(reply.Body)
		if err == nil && (reply.StatusCode != http.StatusOK || string(body) != want) {
			return fmt.Errorf("%s answers %d %q, want 200 %q", name, reply.StatusCode, body, want)
		}
		return err
	}
}

// writeRows writes rows within ten seconds. It aborts the reply if the request ends earlier.
func writeRows(w http.ResponseWriter, r *http.Request) {
	for _, row := range rows {
		fmt.Fprintf(w, "%c", row)
		http.NewResponseController(w).Flush()
		if time.Sleep(time.Second); r.Context().Err() != nil {
			panic(http.ErrAbortHandler)
		}
	}
}

const rows = "0123456789"

func TestSiteInDeploy(t *testing.T) {
	page := func(w http.ResponseWriter, _ *http.Request) {
		time.Sleep(100 * time.Millisecond)
		io.WriteString(w, "page")
	}
	runSite(t, passOn, page, func(s *site) {
		defer s.pool(4, 15*time.Second, s.get("charlie", "/", "page"))()
		s.rollOut(func(string) {})
	})
}

// The poll says "no news" with an empty 200. Since 0.11.0, that becomes 504 when a deploy ends the
// poll, and its client asks again.
func TestSiteWithEmptyPollInDeploy(t *testing.T) {
	poll := func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-r.Context().Done():
		case <-time.After(30 * time.Second):
		}
		w.WriteHeader(http.StatusOK)
	}
	runSite(t, passOn, poll, func(s *site) {
		ask := s.get("charlie", "/", "")
		defer s.pool(1, time.Minute, func(ctx context.Context, caller int) error {
			if err := ask(ctx, caller); err != nil && !strings.Contains(err.Error(), "is changing (outcome unknown)") {
				return err
			}
			return nil
		})()
		time.Sleep(time.Second)
		s.leave("alpha")
	})
}

// Middleware looks for a token, and the router passes path variables in the query.
func TestSiteRoutesThroughQuery(t *testing.T) {
	authorize := func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.FormValue("token") == "secret" {
			next.ServeHTTP(w, r)
		}
	}
	route := func(w http.ResponseWriter, r *http.Request) {
		r.URL.RawQuery += "&:room=" + strings.TrimPrefix(r.URL.Path, "/rooms/")
		io.WriteString(w, r.FormValue(":room"))
	}
	runSite(t, authorize, route, func(s *site) {
		for _, name := range entries {
			s.call(0, time.Second, s.get(name, "/rooms/7?token=secret", "7"))
		}
	})
}

// The access log's writer has no Unwrap, so the limit for uploads does not end a long download.
func TestSiteWithReadDeadlineBehindLog(t *testing.T) {
	log := func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		next.ServeHTTP(struct{ http.ResponseWriter }{w}, r)
	}
	export := func(w http.ResponseWriter, r *http.Request) {
		http.NewResponseController(w).SetReadDeadline(time.Now().Add(3 * time.Second))
		writeRows(w, r)
	}
	runSite(t, log, export, func(s *site) {
		for _, name := range entries {
			s.call(0, time.Minute, s.get(name, "/", rows))
		}
	})
}

// copyingWriter keeps a copy of a reply's body.
type copyingWriter struct {
	http.ResponseWriter
	body []byte
}

func (w *copyingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *copyingWriter) Write(p []byte) (int, error) {
	w.body = append(w.body, p...)
	return w.ResponseWriter.Write(p)
}

// One client leaves in the middle of a page, and the next one must get all of it.
func TestSiteCacheAfterClosedTab(t *testing.T) {
	var pages sync.Map
	cache := func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if page, ok := pages.Load(r.Host); ok {
			w.Write(page.([]byte))
			return
		}
		reply := &copyingWriter{ResponseWriter: w}
		next.ServeHTTP(reply, r)
		pages.Store(r.Host, reply.body)
	}

	runSite(t, cache, writeRows, func(s *site) {
		for _, name := range entries {
			impatient, cancel := context.WithTimeout(s.ctx, 2500*time.Millisecond)
			s.get(name, "/", rows)(impatient, 0)
			cancel()

			time.Sleep(time.Second)
			s.call(0, time.Minute, s.get(name, "/", rows))
		}
	})
}

// Middleware sets a deadline for all requests, which the handler of a long one extends.
func TestSiteExtendsReadDeadline(t *testing.T) {
	limit := func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		http.NewResponseController(w).SetReadDeadline(time.Now().Add(3 * time.Second))
		next.ServeHTTP(w, r)
	}
	export := func(w http.ResponseWriter, r *http.Request) {
		http.NewResponseController(w).SetReadDeadline(time.Now().Add(time.Minute))
		writeRows(w, r)
	}
	runSite(t, limit, export, func(s *site) {
		for _, name := range entries {
			s.call(0, time.Minute, s.get(name, "/", rows))
		}
	})
}

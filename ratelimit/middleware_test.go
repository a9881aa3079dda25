package ratelimit_test

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/ratelimit"
)

func serve(ctx context.Context, h http.Handler, from string) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), &http.Request{RemoteAddr: from + ":4711"}
	h.ServeHTTP(w, r.WithContext(ctx))
	return w
}

func TestMiddleware(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		l := s.limiter("alpha", ratelimit.Limit{Calls: 2, Per: time.Minute, Clients: 2})
		h := l.Middleware(ratelimit.ByAddress())(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusAccepted)
		}))
		ask := func(ctx context.Context, from, want string) {
			s.t.Helper()
			w := serve(ctx, h, from)
			get := w.Header().Get
			got := fmt.Sprintf("%d limit=%s remaining=%s reset=%s retry=%s", w.Code,
				get("X-RateLimit-Limit"), get("X-RateLimit-Remaining"), get("X-RateLimit-Reset"), get("Retry-After"))
			if got != want {
				s.t.Errorf("%s: got %s, want %s", from, got, want)
			}
		}

		// The window ends in the middle of a second.
		time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(1500 * time.Millisecond)))
		reset := time.Now().Unix() + 61
		ctx := s.t.Context()
		hungUp, hangUp := context.WithCancel(ctx)
		hangUp()

		ask(hungUp, "192.0.2.1", fmt.Sprintf("202 limit=2 remaining=1 reset=%d retry=", reset))
		ask(ctx, "192.0.2.2", fmt.Sprintf("202 limit=2 remaining=1 reset=%d retry=", reset))
		time.Sleep(10500 * time.Millisecond)
		ask(ctx, "192.0.2.1", fmt.Sprintf("202 limit=2 remaining=0 reset=%d retry=", reset))
		ask(ctx, "192.0.2.1", fmt.Sprintf("429 limit=2 remaining=0 reset=%d retry=50", reset))
		ask(ctx, "192.0.2.3", "503 limit=2 remaining= reset= retry=5")

		s.Partition([]string{"alpha"})
		ask(ctx, "192.0.2.2", "503 limit=2 remaining= reset= retry=5")
	})
}

func TestSetRetryAfter(t *testing.T) {
	for wait, want := range map[time.Duration]string{
		0:                   "",
		time.Millisecond:    "1",
		time.Second:         "1",
		time.Second + 1:     "2",
		30 * 24 * time.Hour: "2592000",
		math.MaxInt64:       "9223372037",
	} {
		w := httptest.NewRecorder()
		ratelimit.Result{RetryAfter: wait}.SetRetryAfter(w)
		if got := w.Header().Get("Retry-After"); got != want {
			t.Errorf("%v: got %q, want %q", wait, got, want)
		}
	}
}

// The headers of a reply describe one limiter, the last one that the request has reached.
func TestNestedMiddleware(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		outer, err := ratelimit.New(s.Node("alpha"), "outer", ratelimit.Limit{Calls: 100, Per: time.Hour})
		s.check(err)
		inner := s.limiter("alpha", ratelimit.Limit{Calls: 2, Per: time.Minute, Clients: 1})
		s.allows(inner, "ann", 1)

		byAddress := ratelimit.ByAddress()
		w := serve(s.t.Context(), outer.Middleware(byAddress)(inner.Middleware(byAddress)(http.NotFoundHandler())), "192.0.2.1")
		get := w.Header().Get
		if w.Code != http.StatusServiceUnavailable || get("X-RateLimit-Limit") != "2" ||
			get("X-RateLimit-Remaining") != "" || get("X-RateLimit-Reset") != "" {
			s.t.Errorf("got %d with %v", w.Code, w.Header())
		}
	})
}

// Each flood sends 1,000 requests a second, to all nodes in turn.
func TestFloodsAreNoWrites(t *testing.T) {
	const requests = 2500
	for name, tc := range map[string]struct {
		per     time.Duration
		senders int
		served  int64
	}{
		"one client":   {time.Second, 1, 3 * 10},
		"many clients": {time.Minute, requests, 20},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(s *site) {
				var served atomic.Int64
				var handlers []http.Handler
				for _, node := range s.Nodes() {
					l := s.limiter(node.Name(), ratelimit.Limit{Calls: 10, Per: tc.per, Clients: 20})
					next := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { served.Add(1) })
					handlers = append(handlers, l.Middleware(ratelimit.ByAddress())(next))
				}

				entries := s.entriesOf(func() {
					var flood sync.WaitGroup
					for i := range requests {
						flood.Go(func() { serve(s.t.Context(), handlers[i%3], fmt.Sprintf("[2001:db8:%x::1]", i%tc.senders)) })
						time.Sleep(time.Millisecond)
					}
					flood.Wait()
				})

				perCall := float64(entries) / requests
				s.t.Logf("%d entries, %.4f per call", entries, perCall)
				if perCall > 0.02 || served.Load() != tc.served {
					s.t.Errorf("%d requests were served, with %d entries; want %d, with at most 0.02 per call", served.Load(), entries, tc.served)
				}
			})
		})
	}
}

func TestInvalidMiddlewarePanics(t *testing.T) {
	for name, build := range map[string]func(){
		"no client":   func() { new(ratelimit.Limiter).Middleware(nil) },
		"zero prefix": func() { ratelimit.ByAddress(netip.Prefix{}) },
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if text, _ := recover().(string); !strings.HasPrefix(text, "ratelimit: ") {
					t.Errorf("the panic is %q", text)
				}
			}()
			build()
		})
	}
}

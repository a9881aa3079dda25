package forward_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/forward"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/metrics"
	"github.com/kith-go/kith/tests/sim"
)

func (s *site) reportsUnreachable(name, holder string) bool {
	return slices.ContainsFunc(s.Node(name).Status().Findings, func(f kithtype.Finding) bool {
		return f.Code == "forward-unreachable" && f.Subject == holder
	})
}

// TestUnreachableHolderIsReported: one request is enough, and the finding ends without another.
func TestUnreachableHolderIsReported(t *testing.T) {
	for _, end := range []string{"repair", "move"} {
		t.Run(end, func(t *testing.T) {
			forBothDuties(t, func(t *testing.T, s *site) {
				s.listen(entries...)
				stop := s.serve("alpha", echo("alpha"))
				s.BlockMessagePort("alpha")
				s.ResetConnections("alpha")

				s.expect("charlie", "/", "503 not-done")
				s.Await("the finding", func() bool { return s.reportsUnreachable("charlie", "alpha") })
				if time.Sleep(30 * time.Second); !s.reportsUnreachable("charlie", "alpha") || s.log.count("cannot forward") != 1 {
					t.Errorf("%d warnings, and the findings %v", s.log.count("cannot forward"), s.Node("charlie").Status().Findings)
				}
				sim.Must(t, s.Node("charlie").CheckReady(s.ctx))
				s.expect("alpha", "/", "200 alpha")

				if end == "repair" {
					s.Heal()
				} else {
					stop()
				}
				s.Await("the end of the finding", func() bool { return !s.reportsUnreachable("charlie", "alpha") })
			})
		})
	}
}

func TestTakeoverIsNotReported(t *testing.T) {
	for name, fault := range map[string]func(*site){
		"killed":  func(s *site) { s.Kill("alpha") },
		"cut off": func(s *site) { s.Partition([]string{"alpha"}) },
	} {
		for _, ttl := range []time.Duration{kith.DefaultSessionTTL, 30 * time.Second} {
			t.Run(fmt.Sprint(name, " ", ttl), func(t *testing.T) {
				withConfiguredSite(t, false, func(cfg *kith.Config) { cfg.SessionTTL = ttl }, func(t *testing.T, s *site) {
					s.listen("charlie")
					s.serve("alpha", echo("alpha"))
					s.serve("bravo", echo("bravo"))

					fault(s)
					s.Await("the takeover", func() bool { return describe(s.open(s.ctx, "charlie", "/")) == "200 bravo body" })
					if time.Sleep(20 * time.Second); s.log.count("cannot forward") > 0 {
						t.Error("there is a warning")
					}
				})
			})
		}
	}
}

func TestHangUpsAreNotReported(t *testing.T) {
	withSite(t, false, func(t *testing.T, s *site) {
		s.serve("alpha", echo("alpha"))
		ended, cancel := context.WithCancel(s.ctx)
		cancel()

		for range 40 {
			s.front(s.Node("charlie")).ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ended, "GET", "/", nil))
			time.Sleep(500 * time.Millisecond)
		}
		if s.log.count("cannot forward") > 0 {
			t.Error("there is a warning")
		}
	})
}

func (s *site) scrape(name string) string {
	w := httptest.NewRecorder()
	metrics.Handler(s.Node(name)).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	return w.Body.String()
}

func TestMetrics(t *testing.T) {
	withSite(t, false, func(t *testing.T, s *site) {
		s.listen(entries...)
		for _, name := range entries {
			s.expect(name, "/", "503 not-done")
		}
		s.serve("alpha", func(w http.ResponseWriter, r *http.Request) {
			switch io.Copy(io.Discard, r.Body); r.URL.Path {
			case "/answered":
				w.WriteHeader(http.StatusServiceUnavailable)
			case "/unknown":
				panic("on purpose")
			case "/cut":
				panic(http.ErrAbortHandler)
			case "/hung-up":
				<-r.Context().Done()
			}
		})

		for _, name := range entries {
			for _, outcome := range []string{"not-done", "answered", "unknown", "cut", "hung-up"} {
				if outcome != "not-done" {
					describe(s.open(sim.WithTimeout(t, time.Second), name, "/"+outcome))
					time.Sleep(time.Second)
				}
				if want := fmt.Sprintf("kith_forward_requests_total{name=\"site\",outcome=%q} 1\n", outcome); !strings.Contains(s.scrape(name), want) {
					t.Errorf("%s lacks %s", name, want)
				}
			}
		}

		for i := range 200 {
			forward.Leader(s.Node("bravo"), s.Node("bravo").Group(fmt.Sprint("tenant\xff", i)))
		}
		if n := strings.Count(s.scrape("bravo"), `outcome="cut"`); n != 101 {
			t.Errorf("%d names have metrics, want 100 and one for the rest", n)
		}
	})
}

package forward_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/forward"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/tests/sim"
)

const vacancyWarning = "no leader or owner serves"

// vacancy returns the text of a node's notice, "" if it has none.
func (s *site) vacancy(name string) string {
	for _, f := range s.Node(name).Status().Notices {
		if f.Code == "forward-unserved" && f.Subject == "site" {
			return f.Text
		}
	}
	return ""
}

// request sends a request after each pause for a time. Their client leaves after a second.
func (s *site) request(h http.Handler, pause, total time.Duration) {
	for end := time.Now().Add(total); time.Now().Before(end); time.Sleep(pause) {
		h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(sim.WithTimeout(s.t, time.Second), "GET", "/", nil))
	}
}

func idle(ctx context.Context) error { <-ctx.Done(); return nil }

// own makes a node load the shards of the site, without serving their HTTP requests.
func (s *site) own(name string, count int) {
	s.wg.Go(func() {
		s.Node(name).Shards("site", count).Run(s.ctx, func(_ context.Context, owned *shard.Shard) error {
			<-owned.Draining()
			return nil
		})
	})
}

func TestVacancyIsReported(t *testing.T) {
	long.Test(t)
	for _, c := range []struct {
		name   string
		shards bool
		setUp  func(*site)
		want   string
	}{
		{"no Lead", false, func(*site) {}, "the group has no leader; check that the replicas call Lead"},
		{"no Run", true, func(*site) {}, "shard 0 has no owner; check that the replicas call Run"},
		{"no package", false, func(s *site) { s.work("alpha", idle) }, "alpha is the leader of the group, and does not call Serve"},
		{"no Serve", true, func(s *site) { s.listen("alpha"); s.own("alpha", 1) }, "alpha is the owner of shard 0, and does not call Serve"},
		{"no Serve here", false, func(s *site) { s.work("charlie", idle) }, "charlie is the leader"},
		{"other name", false, func(s *site) {
			node := s.Node("alpha")
			err := node.Group("other").Lead(s.ctx, 1, func(ctx context.Context) error { return s.front(node).Serve(ctx, echo("")) })
			if !errors.Is(err, forward.ErrInvalid) {
				s.t.Error(err)
			}
		}, "Lead with this name"},
		{"keeps failing", false, func(s *site) {
			for _, node := range s.Nodes() {
				s.wg.Go(func() {
					for s.ctx.Err() == nil {
						node.Group("site").Lead(s.ctx, 1, func(context.Context) error { time.Sleep(3 * time.Second); return errors.New("no database") })
					}
				})
			}
		}, "keeps failing"},
		{"other count", true, func(s *site) { s.own("alpha", 2) }, "correct the set"},
	} {
		t.Run(c.name, func(t *testing.T) {
			withSite(t, c.shards, func(t *testing.T, s *site) {
				c.setUp(s)
				s.request(s.front(s.Node("charlie")), 2*time.Second, 40*time.Second)

				if got := s.vacancy("charlie"); !strings.Contains(got, c.want) || s.log.count(vacancyWarning) != 1 {
					t.Errorf("%d warnings, and the notice %q; want %q", s.log.count(vacancyWarning), got, c.want)
				}
				if status := s.Node("charlie").Status(); !status.Healthy() || strings.Contains(s.scrape("charlie"), "forward-unserved") {
					t.Errorf("the notice has effects: %v", status.Findings)
				}
				sim.Must(t, s.Node("charlie").CheckReady(s.ctx))
			})
		})
	}
}

// TestVacancyEndsWithServe: that needs no further request, and the probes run no handler.
func TestVacancyEndsWithServe(t *testing.T) {
	forBothDuties(t, func(t *testing.T, s *site) {
		var loaded atomic.Bool
		s.work("alpha", func(ctx context.Context) error {
			for !loaded.Load() {
				time.Sleep(time.Second)
			}
			return s.front(s.Node("alpha")).Serve(ctx, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a request runs") }))
		})

		for _, name := range entries {
			s.wg.Go(func() { s.request(s.front(s.Node(name)), time.Second, 35*time.Second) })
		}
		time.Sleep(40 * time.Second)
		for _, want := range []bool{true, false} {
			for _, name := range entries {
				if got := s.vacancy(name); got != "" != want {
					t.Errorf("%s has the notice %q; want one: %v", name, got, want)
				}
			}
			loaded.Store(true)
			time.Sleep(4 * time.Second)
		}
	})
}

func TestVacancyFollowsRequests(t *testing.T) {
	withSite(t, false, func(t *testing.T, s *site) {
		front := s.front(s.Node("charlie"))
		check := func(when string, notice bool, least, most int) {
			if got, n := s.vacancy("charlie"), s.log.count(vacancyWarning); got != "" != notice || n < least || n > most {
				t.Errorf("%s: %d warnings, and the notice %q", when, n, got)
			}
		}

		s.request(front, 70*time.Second, time.Second)
		check("after one request", false, 0, 0)
		s.request(front, 5*time.Second, time.Second)
		check("after a second one", true, 1, 1)
		s.request(front, time.Second, time.Minute)
		check("after a minute of requests", true, 2, 2)
		time.Sleep(65 * time.Second)
		check("without requests", false, 2, 3)
	})
}

// TestVacancyOfManyShards: no shard gets two requests.
func TestVacancyOfManyShards(t *testing.T) {
	withSite(t, true, func(t *testing.T, s *site) {
		node, keys := s.Node("charlie"), 0
		s.request(forward.Owner(node, node.Shards("site", 1024), func(*http.Request) string { keys++; return fmt.Sprint(keys) }), 5*time.Second, 40*time.Second)
		if s.vacancy("charlie") == "" {
			t.Error("there is no notice")
		}
	})
}

// TestChangesAreNoVacancy: each successor loads for a while, and only those gaps get requests.
func TestChangesAreNoVacancy(t *testing.T) {
	forBothDuties(t, func(t *testing.T, s *site) {
		s.AddObserver("xray")
		front := s.front(s.Node("xray"))
		var stops []func()
		for _, name := range []string{"alpha", "bravo", "charlie"} {
			serving := s.front(s.Node(name))
			stops = append(stops, s.work(name, func(ctx context.Context) error {
				time.Sleep(12 * time.Second)
				return serving.Serve(ctx, echo(name))
			}))
		}

		for _, change := range []func(){func() {}, stops[0], func() { s.Kill("bravo") }} {
			change()
			s.request(front, time.Second, 8*time.Second)
			time.Sleep(25 * time.Second)
		}
		if s.log.count(vacancyWarning) > 0 {
			t.Error("there is a warning")
		}
	})
}

func TestLongDrainIsNoVacancy(t *testing.T) {
	withConfiguredSite(t, false, longDrain, func(t *testing.T, s *site) {
		s.listen("alpha")
		stop := s.serve("alpha", slowly(39*time.Second))
		s.wg.Go(func() { describe(s.open(s.ctx, "alpha", "/")) })
		time.Sleep(time.Second)
		stop()

		s.wg.Go(func() { s.request(s.front(s.Node("alpha")), time.Second, 37*time.Second) })
		if s.request(s.front(s.Node("charlie")), time.Second, 37*time.Second); s.log.count(vacancyWarning) > 0 {
			t.Error("there is a warning")
		}
	})
}

// TestOutageIsNoVacancy: the finding no-leader names the true cause.
func TestOutageIsNoVacancy(t *testing.T) {
	withSite(t, false, func(t *testing.T, s *site) {
		s.serve("alpha", echo("alpha"))
		s.Partition([]string{"alpha"})
		if s.request(s.front(s.Node("alpha")), time.Second, time.Minute); s.log.count(vacancyWarning) > 0 {
			t.Error("there is a warning")
		}
	})
}

// TestProbeTakesNoPlaceOfRequest: a probe follows each takeover. A caller that stays within MaxForwarded
// must not be refused for it.
func TestProbeTakesNoPlaceOfRequest(t *testing.T) {
	withSite(t, false, func(t *testing.T, s *site) {
		s.options = []forward.Option{forward.MaxForwarded(1)}
		s.listen("charlie")
		s.request(s.front(s.Node("charlie")), time.Millisecond, time.Second)
		vacancy := s.Node("charlie").Duties().Vacancies.All()[0]
		s.serve("alpha", echo("alpha"))

		s.SetSchedulingDelay("charlie", 50*time.Millisecond) // so that the probe takes time
		var probe sync.WaitGroup
		defer probe.Wait()
		probe.Go(func() {
			if _, vacant := vacancy.Prober.Probe(s.ctx, vacancy.ID); vacant {
				t.Error("the probe finds no server")
			}
		})

		time.Sleep(time.Millisecond)
		s.expect("charlie", "/", "200 alpha body")
	})
}

package forward_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/forward"
	"github.com/kith-go/kith/tests/sim"
)

func hasEndlessQuery(r *http.Request) bool { return r.URL.RawQuery == "endless" }

// streams has requests that end after a second, and others that wait for their context.
func streams(w http.ResponseWriter, r *http.Request) {
	switch ctx := r.Context(); r.URL.Path {
	case "/answer":
		beginEvents(w)
		time.Sleep(time.Second)
		fmt.Fprint(w, "finished ", ctx.Err())
	case "/socket":
		conn := upgrade(w, r)
		defer conn.Close()
		time.Sleep(time.Second)
		fmt.Fprint(conn, "finished ", ctx.Err())
	case "/poll":
		<-ctx.Done()
		fmt.Fprint(w, context.Cause(ctx))
	case "/framework":
		<-ctx.Done()
		w.WriteHeader(http.StatusOK) // as gin does
	default:
		unfinished(w, r)
	}
}

func TestEndless(t *testing.T) {
	forBothDuties(t, func(t *testing.T, s *site) {
		s.options = []forward.Option{forward.Endless(hasEndlessQuery)}
		s.listen(entries...)
		s.serve("alpha", streams)
		s.serve("bravo", echo("bravo"))

		var wg sync.WaitGroup
		for _, name := range entries {
			wg.Go(func() { s.expect(name, "/answer", "200 finished <nil>") })
			wg.Go(func() { s.expect(name, "/socket", "101 finished <nil>") })
			wg.Go(func() { s.expect(name, "/poll?endless", "200 "+forward.ErrMoved.Error()) })
			wg.Go(func() { s.expect(name, "/silent?endless", "504 unknown", "is changing") })
			wg.Go(func() { s.expect(name, "/framework?endless", "504 unknown") })
			wg.Go(func() { s.expect(name, "/download?endless", "200 half") })
		}
		time.Sleep(100 * time.Millisecond)
		s.wg.Go(func() { s.Leave("alpha") })

		time.Sleep(500 * time.Millisecond)
		wg.Go(func() { s.expect("charlie", "/", "200 bravo body") })
		sim.TakesAtMost(t, 600*time.Millisecond, "the rest of the move", wg.Wait)
	})
}

func TestEventsThatOutlastDrainAreCut(t *testing.T) {
	withSite(t, false, func(t *testing.T, s *site) {
		s.options = []forward.Option{forward.Endless(hasEndlessQuery)}
		s.listen("charlie")
		time.AfterFunc(time.Second, s.serve("alpha", streams))
		s.expect("charlie", "/events", "200", "broken")
	})
}

func longDrain(cfg *kith.Config) { cfg.DrainTimeout = 40 * time.Second }

func TestEntryLeavesEndlessRequests(t *testing.T) {
	withConfiguredSite(t, false, longDrain, func(t *testing.T, s *site) {
		s.options = []forward.Option{forward.Endless(hasEndlessQuery)}
		s.listen("charlie")
		s.serve("alpha", streams)

		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() { s.expect("charlie", "/answer", "200 finished <nil>") })
		wg.Go(func() { s.expect("charlie", "/poll?endless", "504 unknown") })
		time.Sleep(100 * time.Millisecond)
		sim.TakesAtMost(t, 5*time.Second, "Leave", func() { s.Leave("charlie") })
	})
}

func TestDefaultWaitOutlastsDrain(t *testing.T) {
	for _, c := range []struct {
		shards, leaves bool
		cleanUp        time.Duration // after Serve
	}{
		{false, false, 0},
		{false, true, 15 * time.Second},
		{true, false, 15 * time.Second},
		{true, true, 15 * time.Second},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			withConfiguredSite(t, c.shards, longDrain, func(t *testing.T, s *site) {
				s.listen(entries...)
				stop := s.work("alpha", func(ctx context.Context) error {
					defer time.Sleep(c.cleanUp)
					return s.front(s.Node("alpha")).Serve(ctx, slowly(20*time.Second))
				})
				s.serve("bravo", echo("bravo"))
				if c.leaves {
					stop = func() { s.Leave("alpha") }
				}

				var wg sync.WaitGroup
				wg.Go(func() { s.expect("charlie", "/", "200 slow") })
				time.Sleep(time.Second)
				wg.Go(stop)
				time.Sleep(time.Second)
				for _, name := range entries {
					wg.Go(func() { s.expect(name, "/", "200 bravo body") })
				}
				if wg.Wait(); s.log.count("cannot forward") > 0 {
					t.Error("a holder that drains counts as unreachable")
				}
			})
		})
	}
}

func slowly(d time.Duration) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		time.Sleep(d)
		io.WriteString(w, "slow")
	}
}

func TestLimitsOfWaitInDrain(t *testing.T) {
	for _, c := range []struct {
		name  string
		setUp func(*site)
		limit time.Duration
	}{
		{"MaxWait", func(s *site) { s.options = []forward.Option{forward.MaxWait(10 * time.Second)} }, 10 * time.Second},
		{"WriteTimeout", func(s *site) { s.server = func(h *http.Server) { h.WriteTimeout = 24 * time.Second } }, 12 * time.Second},
		{"ReadTimeout", func(s *site) { s.server = func(h *http.Server) { h.ReadTimeout = 15 * time.Second } }, 10 * time.Second},
		{"no more answers", func(s *site) {
			time.AfterFunc(3*time.Second, func() { s.BlockMessagePort("alpha"); s.ResetConnections("alpha") })
		}, 13 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			withConfiguredSite(t, false, longDrain, func(t *testing.T, s *site) {
				s.listen("alpha")
				stop := s.serve("alpha", slowly(30*time.Second))
				s.wg.Go(func() { describe(s.open(s.ctx, "alpha", "/")) })
				time.Sleep(time.Second)
				stop()
				synctest.Wait() // the drain has begun

				c.setUp(s)
				s.listen("charlie")
				sim.TakesAtMost(t, c.limit+300*time.Millisecond, "the wait", func() { s.expect("charlie", "/", "503 not-done") })
			})
		})
	}
}

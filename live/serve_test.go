package live_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/live"
	"github.com/kith-go/kith/metrics"
	"github.com/kith-go/kith/replica"
)

// stall opens a stream whose browser reads nothing, and sends events until its connection is full.
func (s *site) stall(b *tab, replica string) *http.Response {
	s.web.LimitWindow(s.Addr(replica), home, 64<<10)
	reply, err := s.request(s.ctx, b, replica)
	s.must(err)
	s.t.Cleanup(func() { reply.Body.Close() })

	for range 20 {
		s.publish("alpha", b.topics[0], strings.Repeat("x", 16000))
	}
	return reply
}

func TestSlowBrowserDelaysNobody(t *testing.T) {
	long.Test(t)
	runSite(t, siteOptions{}, func(s *site) {
		fast, slow := s.open("alpha", "t"), newTab("t")
		reply := s.stall(slow, "alpha")
		for range 550 { // more than the ring's bytes
			s.publish("alpha", "t", strings.Repeat("x", 16000))
			time.Sleep(time.Millisecond)
		}
		time.Sleep(100 * time.Millisecond)
		if n := len(fast.received()); n != 1+20+550 {
			s.t.Fatalf("the fast tab has %d events", n)
		}

		slow.read(reply.Body)
		s.visit(slow, "alpha", time.Second)
		if got := slow.received(); len(got) > 50 || got[len(got)-1] != reload {
			s.t.Errorf("the slow tab has %d events, and the last is %.20q; want a few, and then a reload", len(got), got[len(got)-1])
		}
	})
}

func TestBrowserThatReadsNothingIsDropped(t *testing.T) {
	long.Test(t)
	runSite(t, siteOptions{}, func(s *site) {
		s.stall(newTab("t"), "alpha")
		time.Sleep(20 * time.Second)
		if s.handlers.Load() != 1 {
			s.t.Error("the stream has ended too soon")
		}
		time.Sleep(15 * time.Second)
		if s.handlers.Load() != 0 {
			s.t.Error("the stream goes on")
		}
	})
}

func TestShutdownEndsStreams(t *testing.T) {
	runSite(t, siteOptions{}, func(s *site) {
		b := newTab("quiet")
		s.keepOpen(b, "bravo", "charlie")
		s.stall(newTab("t"), "bravo")

		s.stop("bravo")
		s.publish("alpha", "quiet", "1")
		time.Sleep(2 * time.Second)
		s.expect(b, reload, "1")
		if s.log.count("live:") > 0 {
			s.t.Error("a stop has caused a warning")
		}
	})
}

func TestShutdownEndsFirstStreamUnderReplica(t *testing.T) {
	runSite(t, siteOptions{}, func(s *site) {
		node := s.AddObserver("delta")
		s.web.AddName("delta", s.Addr("delta"))
		cfg := replica.Config{
			StopTimeout: time.Hour,
			Listen: func(_, address string) (net.Listener, error) {
				return s.web.Host(s.Addr("delta")).Listen(s.ctx, address)
			},
		}

		ctx, stop := context.WithCancel(s.ctx)
		defer stop()
		program := func(_ context.Context, r *replica.Replica) error {
			hub, err := live.New(node, hubName)
			if err != nil {
				return err
			}
			r.Serve(&http.Server{Addr: ":80", Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				stop()
				time.Sleep(time.Second) // Shutdown begins meanwhile
				hub.Serve(w, r, live.Stream{Topics: []string{"t"}})
			})})
			return r.Wait()
		}

		s.keepOpen(newTab("t"), "delta")
		began := time.Now()
		s.must(replica.RunOn(ctx, node, cfg, program))
		if took := time.Since(began); took > time.Minute {
			s.t.Errorf("the stop has waited %v for the stream", took)
		}
	})
}

func TestReplicaWithoutMajorityEndsStreams(t *testing.T) {
	runSite(t, siteOptions{}, func(s *site) {
		b := newTab("t")
		time.AfterFunc(time.Second, func() { s.Partition([]string{"charlie"}) })
		if took := s.visit(b, "charlie", time.Minute); took > 8*time.Second {
			s.t.Errorf("the stream has ended after %v", took)
		}

		// The replica sends the tab away again, and leaves its ID alone.
		if took := s.visit(b, "charlie", time.Minute); took > 5*time.Second {
			s.t.Errorf("the next request has ended after %v", took)
		}
		s.publish("alpha", "t", "1")
		s.visit(b, "alpha", time.Second)
		s.expect(b, reload, "1")
	})
}

func TestElectionEndsNoStream(t *testing.T) {
	long.Test(t)
	runSite(t, siteOptions{}, func(s *site) {
		s.must(s.Node("alpha").TransferLeader(s.ctx, "alpha"))
		b := s.open("bravo", "t")
		s.PowerOff("alpha")
		time.Sleep(20 * time.Second)

		s.publish("charlie", "t", "1")
		s.expect(b, reload, "1")
		if n := s.requests.Load(); n != 1 {
			s.t.Errorf("%d requests, want 1", n)
		}
	})
}

func TestEverythingEndsWithTheNode(t *testing.T) {
	runSite(t, siteOptions{}, func(s *site) {
		s.open("alpha", "t")
		for _, node := range s.Nodes() {
			s.Kill(node.Name())
		}
		time.Sleep(10 * time.Millisecond)

		stacks := make([]byte, 1<<20)
		stacks = stacks[:runtime.Stack(stacks, true)]
		if strings.Contains(string(stacks), "kith/live.") {
			s.t.Errorf("goroutines are left:\n%s", stacks)
		}
		if took := s.visit(newTab("t"), "alpha", time.Minute); took > time.Second {
			s.t.Errorf("a request after the end has taken %v", took)
		}
	})
}

var readsMetric = regexp.MustCompile(`(?m)^kith_reads_total (\d+)`)

// reads returns the number of a replica's reads of the cluster.
func (s *site) reads(replica string) int {
	page := httptest.NewRecorder()
	metrics.Handler(s.Node(replica)).ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	n, err := strconv.Atoi(readsMetric.FindStringSubmatch(page.Body.String())[1])
	s.must(err)
	return n
}

func TestEventsAndHeartbeatsNeedNoRead(t *testing.T) {
	long.Test(t)
	runSite(t, siteOptions{}, func(s *site) {
		readsInAMinute := func(events int) int {
			time.Sleep(5 * time.Second) // the metric lags
			before, end := s.reads("bravo"), time.Now().Add(time.Minute)
			for range events {
				s.publish("bravo", "t", "x")
				time.Sleep(100 * time.Millisecond)
			}
			time.Sleep(time.Until(end))
			return s.reads("bravo") - before
		}

		if n := readsInAMinute(100); n != 0 {
			s.t.Errorf("%d reads without streams", n)
		}

		var b *tab
		for range 50 {
			b = s.open("bravo", "t")
		}
		const probes = 30 // one in 2 s
		if n := readsInAMinute(100); n == 0 || n > probes+1 {
			s.t.Errorf("%d reads with streams, want only the %d checks of the majority", n, probes)
		}

		b.mu.Lock()
		defer b.mu.Unlock()
		if len(b.events) != 101 || b.heartbeats != 4 {
			s.t.Errorf("a tab has %d events and %d heartbeats", len(b.events), b.heartbeats)
		}
	})
}

// Writers of middleware, named by the methods that they add to those of a ResponseWriter.
type (
	bareWriter      struct{ http.ResponseWriter }
	flushWriter     struct{ http.ResponseWriter }
	unwrapWriter    struct{ http.ResponseWriter }
	flushUnwrapping struct{ flushWriter }
)

func (w unwrapWriter) Unwrap() http.ResponseWriter    { return w.ResponseWriter }
func (w flushUnwrapping) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w flushWriter) Flush() {
	if flusher, ok := w.ResponseWriter.(http.Flusher); ok {
		flusher.Flush()
	}
}

func withWriter(wrap func(http.ResponseWriter) http.ResponseWriter) siteOptions {
	return siteOptions{handler: func(_ *site, _ *kith.Node, hub *live.Hub, w http.ResponseWriter, r *http.Request) {
		hub.Serve(wrap(w), r, live.Stream{Topics: topicsOf(r)})
	}}
}

// expectRefusal checks that a stream gets 500 at once, and that the log and the doctor have the cause.
func (s *site) expectRefusal(b *tab, cause string) {
	s.t.Helper()
	for range 3 {
		reply, err := s.request(s.ctx, b, "alpha")
		s.must(err)
		body, err := io.ReadAll(reply.Body)
		s.must(err)
		reply.Body.Close()
		if reply.StatusCode != http.StatusInternalServerError || len(body) == 0 {
			s.t.Errorf("got %s: %q", reply.Status, body)
		}
	}

	if n, w := s.log.count(cause), s.warnings("alpha"); n != 1 || !strings.Contains(w, cause) {
		s.t.Errorf("got %d log records and the warnings %q, want one of each with %q", n, w, cause)
	}
}

func TestHiddenFlushIsRefused(t *testing.T) {
	for _, wrap := range []func(http.ResponseWriter) http.ResponseWriter{
		func(w http.ResponseWriter) http.ResponseWriter { return bareWriter{w} },
		func(w http.ResponseWriter) http.ResponseWriter { return flushUnwrapping{flushWriter{bareWriter{w}}} },
	} {
		runSite(t, withWriter(wrap), func(s *site) {
			s.expectRefusal(newTab("t"), "hides Flush: give live_test.bareWriter an Unwrap method")
		})
	}
}

func TestStreamsOutlastTheTimeoutsThroughMiddleware(t *testing.T) {
	long.Test(t)
	for _, wrap := range []func(http.ResponseWriter) http.ResponseWriter{
		func(w http.ResponseWriter) http.ResponseWriter { return w },
		func(w http.ResponseWriter) http.ResponseWriter { return unwrapWriter{w} },
		func(w http.ResponseWriter) http.ResponseWriter { return flushUnwrapping{flushWriter{unwrapWriter{w}}} },
	} {
		runSite(t, withWriter(wrap), func(s *site) {
			b := s.open("bravo", "t")
			time.Sleep(40 * time.Second)
			s.publish("alpha", "t", "1")

			s.expect(b, reload, "1")
			if n := s.requests.Load(); n != 1 || s.log.count("live:") > 0 {
				s.t.Errorf("%d requests and %d log records", n, s.log.count("live:"))
			}
		})
	}
}

func TestHiddenDeadlineLosesNoEvent(t *testing.T) {
	long.Test(t)
	runSite(t, withWriter(func(w http.ResponseWriter) http.ResponseWriter { return flushWriter{w} }), func(s *site) {
		b := s.open("bravo", "t")
		for _, data := range []string{"1", "2", "3"} {
			time.Sleep(2 * serverTimeout)
			s.publish("alpha", "t", data)
		}

		time.Sleep(2 * time.Second)
		s.expect(b, reload, "1", "2", "3")
		if n := s.log.count("hides SetWriteDeadline"); n != 1 {
			s.t.Errorf("%d log records, want 1", n)
		}
	})
}

func TestTopicsOfAStream(t *testing.T) {
	long.Test(t)
	most := make([]string, live.MaxTopics)
	for i := range most {
		most[i] = fmt.Sprint("secret", i)
	}

	runSite(t, siteOptions{}, func(s *site) {
		b := s.open("alpha", slices.Concat(most, most[:1])...)
		s.publish("alpha", most[len(most)-1], "1")
		s.expect(b, reload, "1")

		s.expectRefusal(newTab(append(most, "one more")...), "1001 topics (limit 1000)")
		time.Sleep(time.Minute)
		s.expectRefusal(newTab("secret", ""), "a topic of the stream is empty")
		if s.log.count("secret") > 0 {
			s.t.Error("the log has a topic")
		}
	})
}

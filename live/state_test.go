package live_test

import (
	"context"
	"errors"
	"net/http"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/live"
)

// withState serves the topics in the query with a state.
func withState(state func(context.Context, *live.Hub) (string, error)) siteOptions {
	return siteOptions{handler: func(_ *site, _ *kith.Node, hub *live.Hub, w http.ResponseWriter, r *http.Request) {
		hub.Serve(w, r, live.Stream{
			Topics: topicsOf(r),
			State:  func(ctx context.Context) (string, error) { return state(ctx, hub) },
		})
	}}
}

func TestEventDuringStateFollowsIt(t *testing.T) {
	slow := withState(func(ctx context.Context, hub *live.Hub) (string, error) {
		err := hub.Publish(ctx, live.Event{Topics: []string{"t"}, Data: "meanwhile"})
		time.Sleep(2 * serverTimeout)
		return "two\n\nid: lines", err
	})
	runSite(t, slow, func(s *site) {
		s.publish("alpha", "t", "before")
		s.expect(s.open("bravo", "t"), "reload: two\n\nid: lines", "meanwhile")
	})
}

func TestFailedStateIsRetried(t *testing.T) {
	var calls atomic.Int64
	failing := withState(func(context.Context, *live.Hub) (string, error) {
		if calls.Add(1) <= 3 {
			return "half", errors.New("no database")
		}
		return "whole", nil
	})
	runSite(t, failing, func(s *site) {
		s.expect(s.open("alpha", "t"), "reload: whole")
		if n := s.log.count("no database"); n != 1 {
			s.t.Errorf("%d log records, want 1", n)
		}
	})
}

func TestStateWithNUL(t *testing.T) {
	runSite(t, withState(func(context.Context, *live.Hub) (string, error) { return "a\x00b", nil }), func(s *site) {
		s.expect(s.visited("t"), "reload: a\uFFFDb")
	})
}

// The transfer takes longer than any time-out, and longer than the lifetime of a stream.
func TestLargeStateOverSlowLink(t *testing.T) {
	long.Costly(t)
	state := strings.Repeat("line\r\n", 500_000)
	runSite(t, withState(func(context.Context, *live.Hub) (string, error) { return state, nil }), func(s *site) {
		s.web.LimitBandwidth(s.Addr("alpha"), home, 8<<10)
		s.web.LimitWindow(s.Addr("alpha"), home, 64<<10)

		b := newTab("t")
		if took := s.visit(b, "alpha", time.Hour); took < 10*time.Minute {
			s.t.Errorf("the link is not slow: the stream has ended after %v", took)
		}
		s.expect(b, "reload: "+strings.ReplaceAll(state, "\r", ""))
	})
}

// discardingWriter counts the bytes of a response, and ends the request at the first flush.
type discardingWriter struct {
	written int
	end     func()
}

func (w *discardingWriter) Header() http.Header { return http.Header{} }
func (w *discardingWriter) WriteHeader(int)     {}
func (w *discardingWriter) Flush()              { w.end() }

func (w *discardingWriter) Write(b []byte) (int, error) {
	w.written += len(b)
	return len(b), nil
}

func TestStateIsNotCopied(t *testing.T) {
	long.Test(t)
	const size = 16 << 20
	runSite(t, siteOptions{}, func(s *site) {
		for _, state := range []string{strings.Repeat("x", size), strings.Repeat("1234567\n", size/8)} {
			ctx, cancel := context.WithCancel(s.ctx)
			r, err := http.NewRequestWithContext(ctx, http.MethodGet, "/", nil)
			s.must(err)
			w := &discardingWriter{end: cancel}

			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			s.hub("alpha").Serve(w, r, live.Stream{
				Topics: []string{"t"},
				State:  func(context.Context) (string, error) { return state, nil },
			})
			runtime.ReadMemStats(&after)

			if allocated := after.TotalAlloc - before.TotalAlloc; w.written < size || allocated > size/8 {
				s.t.Errorf("wrote %d bytes, and allocated %d", w.written, allocated)
			}
		}
	})
}

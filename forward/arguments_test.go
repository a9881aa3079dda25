package forward_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/forward"
	"github.com/kith-go/kith/shard"
)

func TestNilOptionIsNoOption(t *testing.T) {
	forBothDuties(t, func(t *testing.T, s *site) {
		s.options = []forward.Option{nil, forward.MaxForwarded(0), nil}
		s.listen(entries...)
		s.serve("alpha", echo("alpha"))

		s.expect("alpha", "/", "200 alpha body")
		s.expect("charlie", "/", "503 not-done", "MaxForwarded is 0")
	})
}

func TestMissingGroupOrSet(t *testing.T) {
	withSite(t, false, func(t *testing.T, s *site) {
		node, keyOf := s.Node("alpha"), (*http.Request).UserAgent
		for i, c := range []struct {
			front *forward.Handler
			want  string
		}{
			{forward.Leader(node, nil), "the group is nil"},
			{forward.Owner(node, nil, keyOf), "the set is nil"},
			{forward.Owner(node, nil, nil), "the set is nil"},
			{forward.Owner(node, new(shard.Set), keyOf), "the set is nil or has no name"},
		} {
			time.Sleep(time.Second) // the node logs in the background
			if n := s.log.count("cannot take requests"); n != 1 {
				t.Errorf("row %d: %d warnings, want one from the call of Leader", i, n)
			}
			if err := c.front.Serve(s.ctx, echo("")); !errors.Is(err, forward.ErrInvalid) || !strings.Contains(err.Error(), c.want) {
				t.Errorf("row %d: Serve: %v", i, err)
			}

			w := httptest.NewRecorder()
			c.front.ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
			if got := describe(w.Result(), nil); !strings.HasPrefix(got, "503 not-done") || !strings.Contains(got, c.want) {
				t.Errorf("row %d: the reply is %q", i, got)
			}
		}
	})
}

// TestOwnerWithoutKeyOf: a node that only serves needs no keyOf.
func TestOwnerWithoutKeyOf(t *testing.T) {
	withSite(t, true, func(t *testing.T, s *site) {
		node := s.Node("alpha")
		front := forward.Owner(node, node.Shards("site", 1), nil)
		s.work("alpha", func(ctx context.Context) error { return front.Serve(ctx, echo("alpha")) })
		s.listen("charlie")
		if s.expect("charlie", "/", "200 alpha body"); s.log.count("keyOf") != 0 {
			t.Error("there is a warning before the handler has taken a request")
		}

		s.listenWith("alpha", front)
		for range 2 {
			s.expect("alpha", "/", "503 not-done", "keyOf is nil")
		}
		time.Sleep(time.Second) // the node logs in the background
		if n := s.log.count("keyOf is nil"); n != 1 {
			t.Errorf("%d warnings, want 1", n)
		}
		if want := `kith_forward_requests_total{name="site",outcome="not-done"} 2`; !strings.Contains(s.scrape("alpha"), want) {
			t.Errorf("the metrics lack %s", want)
		}
	})
}

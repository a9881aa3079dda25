//go:build cgo && libzmq

package enginetest

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/forward"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
)

// TestForwardedRequests echoes a body of many windows over each engine.
func TestForwardedRequests(t *testing.T) {
	long.Test(t)
	for name, newEngine := range engines {
		t.Run(name, func(t *testing.T) {
			c := kithtest.Start(t, 2, kithtest.Options{Configure: func(_ string, cfg *kith.Config) { cfg.Messages.Engine = newEngine }})
			front := func(name string) *forward.Handler {
				return forward.Leader(c.Node(name), c.Node(name).Group("web"), forward.MaxWait(time.Minute))
			}
			leader, group := front("alpha"), c.Node("alpha").Group("web")
			echo := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.Copy(w, r.Body) })

			var leading sync.WaitGroup
			t.Cleanup(leading.Wait)
			leading.Go(func() {
				group.Lead(t.Context(), 1, func(ctx context.Context) error { return leader.Serve(ctx, echo) })
			})

			body, w := strings.Repeat("0123456789", 200_000), httptest.NewRecorder()
			front("bravo").ServeHTTP(w, httptest.NewRequest("POST", "/", strings.NewReader(body)))
			if w.Body.String() != body {
				t.Errorf("status %d and %d bytes: %.200s", w.Code, w.Body.Len(), w.Body)
			}
		})
	}
}

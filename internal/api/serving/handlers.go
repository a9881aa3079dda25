package serving

import (
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
)

// handlersPoll is the time between two checks of the handlers that a stop waits for.
const handlersPoll = 10 * time.Millisecond

// Handlers counts the running handlers of a server, because http.Server.Shutdown does not wait for
// handlers that have hijacked their connections. The zero value is ready, and safe for concurrent
// use.
type Handlers struct{ running atomic.Int64 }

type handlersKey struct{}

// Attach returns a child of ctx, for the server's BaseContext, in which Exempt finds h.
func (h *Handlers) Attach(ctx context.Context) context.Context {
	return context.WithValue(ctx, handlersKey{}, h)
}

// Count is middleware that counts each request while next runs.
func (h *Handlers) Count(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.running.Add(1)
		defer h.running.Add(-1)
		next.ServeHTTP(w, r)
	})
}

// Await blocks until all handlers have returned or are exempt, or ctx ends.
func (h *Handlers) Await(ctx context.Context) {
	for h.running.Load() > 0 && wakeup.Sleep(ctx, handlersPoll) {
	}
}

// Exempt keeps Await from waiting for a running request, until end is called. Call end once, before
// the handler returns. Exempt has no effect if package replica does not run the request's server.
func Exempt(request context.Context) (end func()) {
	h, ok := request.Value(handlersKey{}).(*Handlers)
	if !ok {
		return func() {}
	}

	h.running.Add(-1)
	return func() { h.running.Add(1) }
}

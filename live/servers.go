package live

import (
	"context"
	"net/http"
	"sync"

	"github.com/kith-go/kith/internal/api/serving"
)

// servers notices the Shutdown of the HTTP servers that a hub's requests come from. Shutdown waits
// for handlers and does not end their contexts, so a stream would block Shutdown. The zero value is
// ready, and safe for concurrent use.
type servers struct {
	mu        sync.Mutex
	shutdowns map[*http.Server]context.Context
}

// shutdown returns a context that ends when the server of a request begins to shut down.
func (s *servers) shutdown(request context.Context) context.Context {
	if ctx := serving.Shutdown(request); ctx != nil {
		return ctx
	}
	server, ok := request.Value(http.ServerContextKey).(*http.Server)
	if !ok {
		return context.Background()
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	if s.shutdowns[server] == nil {
		if s.shutdowns == nil {
			s.shutdowns = make(map[*http.Server]context.Context)
		}
		ctx, cancel := context.WithCancel(context.Background())
		s.shutdowns[server] = ctx
		server.RegisterOnShutdown(cancel)
	}
	return s.shutdowns[server]
}

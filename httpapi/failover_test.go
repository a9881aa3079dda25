package httpapi

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/api/httpwire"
)

// statusCounter counts the calls of Status.
type statusCounter struct {
	*kith.Node
	calls atomic.Int64
}

func (n *statusCounter) Status() kith.Status {
	n.calls.Add(1)
	return n.Node.Status()
}

// Status visits all shards and calls the program, which is too much for each request.
func TestRequestNeedsNoStatus(t *testing.T) {
	_, inner, _ := oneNode(t)
	node := &statusCounter{Node: inner}
	h := New(node, Options{})
	keeper := newSessionKeeper(node, h.sessionPlaces, time.Minute, h.log)
	node.calls.Store(0)

	ctx := context.WithValue(t.Context(), connKey{}, newConn(nil, keeper))
	r, w := httptest.NewRequestWithContext(ctx, "POST", "/locks/k", nil), httptest.NewRecorder()
	r.Host, r.RemoteAddr = "localhost", "127.0.0.1:50000"
	r.Header.Set(httpwire.ClientHeader, "a")
	r.Header.Set(httpwire.LeaderHeader, "1000")
	h.ServeHTTP(w, r)
	for _, s := range keeper.sessions {
		s.slots.Close()
	}

	if calls := node.calls.Load(); w.Code != http.StatusOK || calls > 0 {
		t.Errorf("status %d after %d calls of Status", w.Code, calls)
	}
}

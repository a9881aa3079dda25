package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/base/outcome"
)

// grantAll is an agent that opens sessions of an hour, grants every slot, and reports no changes.
func grantAll(w http.ResponseWriter, r *http.Request) {
	w.Header().Set(httpwire.RevisionHeader, "1")
	w.Header().Set(httpwire.TokenHeader, "1")
	if strings.Contains(r.URL.Path, "/sessions/") {
		io.WriteString(w, `{"session": 1, "ttl_ms": 3600000}`)
	}
}

func TestContextsLookAtTheClock(t *testing.T) {
	agent := httptest.NewServer(http.HandlerFunc(grantAll))
	defer agent.Close()

	for _, asked := range []string{"session", "lock", "shard"} {
		t.Run(asked, func(t *testing.T) {
			var now atomic.Int64
			c, err := New(agent.URL, "")
			if err != nil {
				t.Fatal(err)
			}
			c.clock = func() time.Duration { return time.Duration(now.Load()) }

			s, err := c.Session(t.Context(), SessionOptions{TTL: time.Hour})
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close(t.Context())
			held, err := s.Lock(t.Context(), "duty", LockOptions{})
			if err != nil {
				t.Fatal(err)
			}

			ctx := map[string]context.Context{"session": s.Context(), "lock": held.Context(), "shard": ownShard(t, s)}[asked]
			child, cancel := context.WithCancel(ctx)
			defer cancel()
			if now.Store(int64(s.Deadline() - 1)); ctx.Err() != nil {
				t.Fatalf("before the deadline: %v", context.Cause(ctx))
			}

			now.Add(1)
			if err := ctx.Err(); err == nil || !errors.Is(context.Cause(child), ErrSessionEnded) {
				t.Errorf("at the deadline: %v, and the cause of a child is %v", err, context.Cause(child))
			}
		})
	}
}

// ownShard returns the context that the function of a shard gets in this session.
func ownShard(t *testing.T, s *Session) context.Context {
	owned := make(chan context.Context)
	w := &shardWorker{session: s, ctx: s.Context(), shards: make(map[uint64]*Shard)}
	w.fn = func(ctx context.Context, _ *Shard) error {
		owned <- ctx
		return nil
	}

	t.Cleanup(w.running.Wait)
	w.handle(ShardEvent{Kind: ShardOwn, Token: 2})
	return <-owned
}

func TestSecondEndKeepsItsDeadline(t *testing.T) {
	for _, call := range []string{"Release", "Close"} {
		t.Run(call, func(t *testing.T) {
			arrived, answer := make(chan struct{}), make(chan struct{})
			first := sync.OnceFunc(func() { close(arrived) })
			agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Method == http.MethodDelete {
					first()
					<-answer
				}
				grantAll(w, r)
			}))
			defer agent.Close()

			c, err := New(agent.URL, "")
			if err != nil {
				t.Fatal(err)
			}
			s, err := c.Session(t.Context(), SessionOptions{TTL: time.Hour})
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close(t.Context())
			held, err := s.Lock(t.Context(), "duty", LockOptions{})
			if err != nil {
				t.Fatal(err)
			}

			end := map[string]func(context.Context) error{"Release": held.Release, "Close": s.Close}[call]
			result := make(chan error)
			go func() { result <- end(t.Context()) }()
			<-arrived

			ended, cancel := context.WithCancel(t.Context())
			cancel()
			if err := end(ended); !errors.Is(err, context.Canceled) || outcome.Of(err) != outcome.Unknown {
				t.Errorf("during the first call, the second one returns %v", err)
			}
			close(answer)
			if err := errors.Join(<-result, end(ended)); err != nil {
				t.Error(err)
			}
		})
	}
}

package shard_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport"
)

// handling returns a function that serves calls with h.
func handling(h transport.Handler) function {
	return func(_ context.Context, s *shard.Shard) error {
		s.Handle(h)
		<-s.Draining()
		return nil
	}
}

func TestCallReachesTheOwner(t *testing.T) {
	withService(t, 3, 16, func(t *testing.T, s *service) {
		s.runAll(echo)

		set := s.set("alpha")
		for _, key := range []string{"", "acme", "a b/c", "\xff\x00", strings.Repeat("k", 70_000)} {
			owner, _ := set.Owner(key)
			reply, err := set.Call(t.Context(), key, []byte("body"))
			if want := fmt.Sprintf("%d %s body", set.Of(key), key); err != nil || string(reply.Body) != want || reply.Peer != owner.Node {
				t.Errorf("key %.20q: reply %.40q of %s, error %v", key, reply.Body, reply.Peer, err)
			}
		}

		for _, body := range []string{"", "short", "\x00\x10\x00\x01\xff\xff\xff\xffkey"} {
			_, err := s.Node("alpha").Request(t.Context(), "bravo", "kith/shards/tenants", []byte(body))
			if err == nil || !strings.Contains(err.Error(), "use Set.Call") {
				t.Errorf("request %q: %v", body, err)
			}
		}
	})
}

func TestCallPassesHeadersAndErrors(t *testing.T) {
	withService(t, 2, 1, func(t *testing.T, s *service) {
		var calls atomic.Int64
		s.runAll(handling(func(_ context.Context, r transport.Message) (transport.Message, error) {
			calls.Add(1)
			if r.Subject == "panic" {
				panic("on purpose")
			}
			return transport.Message{}, transport.Coded(r.Header["code"], errors.New("refused"))
		}))

		for key, code := range map[string]string{"error": "full", "panic": "panic"} {
			_, err := s.set("bravo").Call(t.Context(), key, nil, transport.WithHeader(transport.Header{"code": "full"}))
			if remote, ok := errors.AsType[*transport.RemoteError](err); !ok || remote.Code != code {
				t.Errorf("%s: %v", key, err)
			}
		}
		if calls.Load() != 2 {
			t.Errorf("the handler ran %d times", calls.Load())
		}
	})
}

func TestRollingRestartFailsNoCall(t *testing.T) {
	long.Test(t)
	withService(t, 4, 24, func(t *testing.T, s *service) {
		var handled, answered atomic.Int64
		fn := func(ctx context.Context, owned *shard.Shard) error {
			time.Sleep(20 * time.Millisecond)
			owned.Handle(func(ctx context.Context, _ transport.Message) (transport.Message, error) {
				time.Sleep(30 * time.Millisecond)
				if ctx.Err() != nil || isClosed(owned.Draining()) {
					t.Errorf("shard %d has finished before its call", owned.Index())
				}
				handled.Add(1)
				return transport.Message{}, nil
			})

			<-owned.Draining()
			time.Sleep(20 * time.Millisecond)
			return nil
		}

		names := []string{"alpha", "bravo", "charlie"}
		for _, name := range names {
			s.run(name, fn)
		}

		var callers sync.WaitGroup
		var stop atomic.Bool
		set := s.set("delta")
		for index := range s.count {
			key := s.keyOf(index)
			callers.Go(func() {
				for ; !stop.Load(); answered.Add(1) {
					if _, err := set.Call(within(t, 5*time.Second), key, nil); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}

		s.awaitBalanced(3)
		for _, name := range names {
			s.Leave(name)
			s.runOn(s.Restart(name), fn)
			s.awaitBalanced(3)
		}
		stop.Store(true)
		callers.Wait()

		if handled.Load() != answered.Load() || answered.Load() < 500 {
			t.Errorf("%d calls handled, %d answered", handled.Load(), answered.Load())
		}
	})
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestCallThatMayHaveRunIsNotRepeated(t *testing.T) {
	withService(t, 3, 3, func(t *testing.T, s *service) {
		var calls atomic.Int64
		s.runAll(handling(func(ctx context.Context, _ transport.Message) (transport.Message, error) {
			calls.Add(1)
			<-ctx.Done()
			return transport.Message{}, ctx.Err()
		}))

		s.wg.Go(func() {
			time.Sleep(time.Second)
			s.Kill("alpha")
		})
		_, err := s.set("bravo").Call(within(t, 20*time.Second), s.keyOf(ownedBy(s.status(), "alpha")[0]), nil)

		if kith.OutcomeOf(err) != kith.Unknown || calls.Load() != 1 {
			t.Errorf("the handler ran %d times; error %v", calls.Load(), err)
		}
	})
}

func TestSlowCallLeavesTimeToFinish(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		var callCause, shardCause error
		stop := s.run("alpha", func(ctx context.Context, owned *shard.Shard) error {
			owned.Handle(func(ctx context.Context, _ transport.Message) (transport.Message, error) {
				<-ctx.Done()
				callCause = context.Cause(ctx)
				return transport.Message{}, callCause
			})

			<-owned.Draining()
			shardCause = context.Cause(ctx)
			return nil
		})
		s.awaitBalanced(1)

		time.AfterFunc(time.Second, func() { stop() })
		_, err := s.set("alpha").Call(t.Context(), "key", nil)
		stop()

		if kith.OutcomeOf(err) != kith.Unknown || callCause != shard.ErrDrainTimeout || shardCause != nil {
			t.Errorf("error %v; the call ended with %v, the shard with %v", err, callCause, shardCause)
		}
	})
}

func TestCallExplainsMissingHandler(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		s.runAll(func(context.Context, *shard.Shard) error { return nil })

		_, err := s.set("alpha").Call(within(t, time.Second), "key", nil)
		if !errors.Is(err, shard.ErrNoOwner) || kith.OutcomeOf(err) != kith.NotDone || !strings.Contains(err.Error(), "has not called Handle") {
			t.Error(err)
		}
	})
}

func TestHandlerOptions(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		s.runAll(handling(func(ctx context.Context, _ transport.Message) (transport.Message, error) {
			<-ctx.Done()
			return transport.Message{}, ctx.Err()
		}), shard.HandlerOptions(transport.TimeLimit(time.Second)))

		_, err := s.set("alpha").Call(t.Context(), "key", nil)
		if remote, ok := errors.AsType[*transport.RemoteError](err); !ok || remote.Code != "timeout" {
			t.Error(err)
		}
	})
}

func TestCallAllocatesLittleMoreThanRequest(t *testing.T) {
	withService(t, 1, 4, func(t *testing.T, s *service) {
		empty := func(context.Context, transport.Message) (transport.Message, error) { return transport.Message{}, nil }
		node, set := s.Node("alpha"), s.set("alpha")
		if err := node.Handle("empty", empty); err != nil {
			t.Fatal(err)
		}
		s.runAll(handling(empty))

		request := testing.AllocsPerRun(200, func() { node.Request(t.Context(), "alpha", "empty", nil) })
		call := testing.AllocsPerRun(200, func() { set.Call(t.Context(), "acme", nil) })
		if call > request+6 {
			t.Errorf("a call allocates %v times, a request %v times", call, request)
		}
	})
}

func TestLossEndsRunningCalls(t *testing.T) {
	withService(t, 3, 1, func(t *testing.T, s *service) {
		var cause error
		s.run("alpha", handling(func(ctx context.Context, _ transport.Message) (transport.Message, error) {
			for ctx.Err() == nil {
				time.Sleep(10 * time.Millisecond)
			}
			cause = context.Cause(ctx)
			return transport.Message{}, cause
		}))
		s.awaitBalanced(1)

		time.AfterFunc(time.Second, func() { s.Partition([]string{"alpha"}) })
		_, err := s.set("alpha").Call(t.Context(), "key", nil)
		if kith.OutcomeOf(err) != kith.Unknown || !errors.Is(cause, kith.ErrSessionEnded) {
			t.Errorf("error %v; the call ended with %v", err, cause)
		}
	})
}

func TestObserverCallsSuccessorAtOnce(t *testing.T) {
	long.Test(t)
	withService(t, 3, 6, func(t *testing.T, s *service) {
		s.run("bravo", echo)
		s.runOn(s.AddObserver("worker"), echo)
		set := s.AddObserver("caller").Shards(setName, s.count)
		key := s.keyOf(ownedBy(s.awaitBalanced(2), "worker")[0])
		if _, err := set.Call(t.Context(), key, nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)

		s.Kill("worker")
		s.Await("alpha to see the successor", func() bool {
			owner, _ := s.set("alpha").Owner(key)
			return owner.Node == "bravo"
		})

		began := time.Now()
		if reply, err := set.Call(t.Context(), key, nil); err != nil || reply.Peer != "bravo" || time.Since(began) > 20*time.Millisecond {
			t.Errorf("reply of %q after %v, error %v", reply.Peer, time.Since(began), err)
		}
	})
}

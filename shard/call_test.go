package shard_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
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
				if ctx.Err() != nil || wakeup.IsClosed(owned.Draining()) {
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

func TestSlowKeysLeaveHandlersForOthers(t *testing.T) {
	withService(t, 1, 16, func(t *testing.T, s *service) {
		s.runAll(handling(func(ctx context.Context, r transport.Message) (transport.Message, error) {
			if string(r.Body) == "slow" {
				<-ctx.Done()
			}
			return transport.Message{}, nil
		}), shard.HandlerOptions(transport.Concurrency(32), transport.Queue(32)))

		set := s.set("alpha")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		var callers sync.WaitGroup
		defer callers.Wait()
		defer cancel()

		for i := range 200 {
			callers.Go(func() { set.Call(ctx, s.keyOf(i%2), []byte("slow")) })
		}
		time.Sleep(time.Second)

		began := time.Now()
		if _, err := set.Call(ctx, s.keyOf(2), nil); err != nil || time.Since(began) > time.Millisecond {
			t.Errorf("a call of another shard took %v: %v", time.Since(began), err)
		}
	})
}

func TestCacheKeepsKeysApart(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		s.runAll(echo, shard.HandlerOptions(transport.CacheFor(time.Hour)))

		for _, key := range []string{"a", "b", "a"} {
			if reply, err := s.set("alpha").Call(t.Context(), key, []byte("x")); err != nil || string(reply.Body) != "0 "+key+" x" {
				t.Errorf("key %s: reply %q, error %v", key, reply.Body, err)
			}
		}
	})
}

// TestWaitingCallCountsOnce: the attempts that an owner refuses reach no middleware and no counter.
func TestWaitingCallCountsOnce(t *testing.T) {
	seen := make(chan string, 1000)
	see := func(side string, r transport.Message, err error) {
		if !strings.HasPrefix(r.Subject, "kith.") {
			seen <- fmt.Sprintf("%s %s %q %s %s %v", side, r.Subject, r.Header[transport.ShardKey], r.Header["h"], r.Body, err)
		}
	}

	configure := func(_ string, cfg *kith.Config) {
		cfg.Messages.Handlers = []transport.Middleware{func(next transport.Handler) transport.Handler {
			return func(ctx context.Context, r transport.Message) (transport.Message, error) {
				reply, err := next(ctx, r)
				see("serve", r, err)
				return reply, err
			}
		}}
		cfg.Messages.Callers = []transport.CallerMiddleware{func(next transport.Caller) transport.Caller {
			return func(ctx context.Context, peer string, r transport.Message) (transport.Message, error) {
				changed := r
				changed.Body = bytes.ToUpper(r.Body)
				reply, err := next(ctx, peer, changed)
				see("call "+peer, r, err)
				return reply, err
			}
		}}
	}

	kithtest.Virtual(t, 2, kithtest.Options{Configure: configure}, func(t *testing.T, c *kithtest.Cluster) {
		s := &service{Cluster: c, t: t, count: 1, owners: make(map[int]ownership)}
		t.Cleanup(s.wg.Wait)
		s.run("bravo", func(ctx context.Context, owned *shard.Shard) error {
			time.Sleep(5 * time.Second)
			return handling(func(_ context.Context, r transport.Message) (transport.Message, error) {
				return transport.Message{Body: fmt.Appendf(nil, "%q %v %s", r.Subject, r.Header, r.Body)}, nil
			})(ctx, owned)
		})

		set := s.set("alpha")
		s.Await("bravo to own the shard", func() bool {
			_, err := set.Owner("")
			return err == nil
		})
		reply, err := set.Call(t.Context(), "\xff", []byte("body"), transport.WithHeader(transport.Header{"h": "1"}))
		if want := `"\xff" map[h:1] BODY`; err != nil || string(reply.Body) != want {
			t.Fatalf("reply %s, error %v; want %s", reply.Body, err, want)
		}

		for _, want := range []string{
			`serve kith/shards/tenants "\xff" 1 BODY <nil>`,
			`call bravo kith/shards/tenants "\xff" 1 body <nil>`,
		} {
			if got := <-seen; got != want {
				t.Errorf("middleware saw %s, want %s", got, want)
			}
		}

		for _, f := range s.Node("bravo").MessageStats().Subjects {
			if f.Subject == "kith/shards/tenants" && (f.Handled != 1 || f.Failed+f.Refused != 0) {
				t.Errorf("the owner counts %+v", f)
			}
		}
		for _, p := range s.Node("alpha").MessageStats().Peers {
			if p.Failed != 0 {
				t.Errorf("the caller counts %d failures for %s", p.Failed, p.Name)
			}
		}
	})
}

// TestCallFormat: nodes of the previous release send and expect exactly these bytes.
func TestCallFormat(t *testing.T) {
	withService(t, 2, 1, func(t *testing.T, s *service) {
		const subject, request = "kith/shards/tenants", "\x00\x01\x00\x00\x00\x00\x00\x04acmebody"
		s.run("bravo", echo)
		s.awaitBalanced(1)

		if reply, err := s.Node("alpha").Request(t.Context(), "bravo", subject, []byte(request)); err != nil || string(reply.Body) != "0 acme body" {
			t.Errorf("the reply to an earlier caller is %q, error %v", reply.Body, err)
		}

		s.Node("bravo").Unhandle(subject)
		err := s.Node("bravo").Handle(subject, func(_ context.Context, r transport.Message) (transport.Message, error) { return r, nil })
		if err != nil {
			t.Fatal(err)
		}
		if reply, err := s.set("alpha").Call(t.Context(), "acme", []byte("body")); err != nil || string(reply.Body) != request || reply.Header != nil {
			t.Errorf("an earlier owner got %q with %v, error %v", reply.Body, reply.Header, err)
		}
	})
}

func TestRoutesEndWithTheirSet(t *testing.T) {
	withService(t, 2, 1, func(t *testing.T, s *service) {
		set := s.set("alpha")
		for _, owner := range []string{"bravo", "alpha"} {
			stop := s.run(owner, echo)
			for range 2 {
				if reply, err := set.Call(t.Context(), "acme", nil); err != nil || reply.Peer != owner || shard.CachedSets(set) != 1 {
					t.Fatalf("%q has replied, error %v; the routes of %d sets are cached", reply.Peer, err, shard.CachedSets(set))
				}
			}

			if err := stop(); err != nil {
				t.Fatal(err)
			}
			s.Await("the routes to be forgotten", func() bool { return shard.CachedSets(set) == 0 })
		}
	})
}

func TestRoutesIgnoreSimilarNames(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		set := s.set("alpha")
		s.run("alpha", echo)
		for range 2 {
			if _, err := set.Call(t.Context(), "acme", nil); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}

		// Keys and locks share their notifications.
		if _, err := s.Node("alpha").KV().Set(t.Context(), "kith/shards/"+set.Name()+"-v2/0", nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if shard.RoutesAreOutdated(set) {
			t.Error("a change of another set has dropped the routes")
		}
	})
}

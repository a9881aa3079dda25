//lint:file-ignore SA1019 This file tests the deprecated names.

package api_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

func TestDeprecatedFounders(t *testing.T) {
	for _, founders := range [][]string{nil, {"alpha", "bravo"}} {
		opts := kithtest.Options{
			Absent:    []string{"charlie"},
			Configure: func(_ string, cfg *kith.Config) { cfg.Founders = founders },
		}
		kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
			err := c.Node("alpha").Ready(sim.WithTimeout(t, 20*time.Second))
			s := c.Node("alpha").Status()

			switch {
			case founders == nil && (err == nil || s.Agreement.State != "founding" || s.Consensus.State != "bootstrapping"):
				t.Errorf("without Founders: %q and %q, %v", s.Agreement.State, s.Consensus.State, err)
			case founders != nil && (err != nil || s.Agreement.Leader == "" || len(s.Agreement.Members) < 2):
				t.Errorf("with Founders: %+v, %v", s.Agreement, err)
			}
		})
	}
}

func TestDeprecatedConfigErrors(t *testing.T) {
	for want, cfg := range map[string]kith.Config{
		"differs from BootstrapVoters":      {Founders: []string{"a"}, BootstrapVoters: []string{"b"}},
		"must not be set if NoBootstrap is": {Founders: []string{"a"}, NoBootstrap: true},
	} {
		if _, err := kith.Start(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "field Founders") || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}

	// The same names in both fields pass the validation.
	_, err := kith.Start(t.Context(), kith.Config{
		Name:            "unlisted",
		Peers:           &peers.Peers{Peers: []*peers.Peer{{PID: 1, Name: "a", IPAddr: "127.0.0.1", Port: 3264}}},
		Dir:             t.TempDir(),
		Founders:        []string{"a", "b"},
		BootstrapVoters: []string{"b", "a"},
	})
	if !errors.Is(err, kith.ErrWhoAmI) {
		t.Errorf("got %v", err)
	}
}

func TestDeprecatedIgnoreRefusals(t *testing.T) {
	for _, ignore := range []bool{false, true} {
		opts := kithtest.Options{Configure: func(_ string, cfg *kith.Config) { cfg.IgnoreRefusals = ignore }}
		kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
			ctx := sim.WithTimeout(t, time.Minute)
			sim.NoError(c.Node("charlie").Lock("l").Acquire(ctx))
			time.Sleep(3 * time.Second) // until all connections exist

			start := time.Now()
			c.Kill("charlie")
			sim.NoError(c.Node("alpha").Lock("l").Acquire(ctx))
			if waited := time.Since(start) > kith.DefaultSessionTTL/2; waited != ignore {
				t.Errorf("IgnoreRefusals %v: the lock passed on after %v", ignore, time.Since(start))
			}
		})
	}
}

// lastError reads a stream to its end, and returns the number of values and the last error.
func lastError[T any](stream iter.Seq2[T, error]) (values int, last error) {
	for _, last = range stream {
		if last == nil {
			values++
		}
	}
	return values, last
}

// TestDeprecatedBroadcast: all nodes get a broadcast that is sent as soon as their streams have begun.
func TestDeprecatedBroadcast(t *testing.T) {
	opts := kithtest.Options{Conditions: memnet.Conditions{Delay: 20 * time.Millisecond}}
	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		c.AwaitAlive()
		received := make(chan string, 10)
		for _, n := range c.Nodes() {
			go func() {
				for b, err := range n.Broadcasts(t.Context(), "reload") {
					received <- fmt.Sprintf("%s %s %s %v", n.Name(), b.Name, b.Payload, err)
				}
			}()
		}
		synctest.Wait()

		payload := []byte("now")
		alpha := c.Node("alpha")
		if err := errors.Join(alpha.Broadcast("reload/other", nil), alpha.Broadcast("reload", payload)); err != nil {
			t.Fatal(err)
		}
		clear(payload)
		time.Sleep(10 * time.Second)

		var got []string
		for len(received) > 0 {
			got = append(got, <-received)
		}
		slices.Sort(got)
		if want := []string{"alpha reload now <nil>", "bravo reload now <nil>", "charlie reload now <nil>"}; !slices.Equal(got, want) {
			t.Errorf("got %q", got)
		}
	})
}

func TestDeprecatedBroadcastErrors(t *testing.T) {
	opts := kithtest.Options{Configure: func(name string, cfg *kith.Config) { cfg.Messages.Off = name == "bravo" }}
	kithtest.Virtual(t, 2, opts, func(t *testing.T, c *kithtest.Cluster) {
		c.AwaitAlive()
		ctx, alpha, bravo := t.Context(), c.Node("alpha"), c.Node("bravo")
		want := func(err, want error) {
			t.Helper()
			if !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		}
		query := func(n *kith.Node, name string, size int) error {
			_, err := lastError(n.Query(ctx, name, make([]byte, size)))
			return err
		}

		want(alpha.Broadcast("b", make([]byte, membership.MaxBroadcast-1)), nil)
		want(alpha.Broadcast("b", make([]byte, membership.MaxBroadcast)), membership.ErrTooLarge)
		want(alpha.Broadcast("_b", nil), membership.ErrReserved)
		want(bravo.Broadcast("b", nil), kith.ErrNoMessages)
		want(query(alpha, "q", membership.MaxQuery-1), nil)
		want(query(alpha, "q", membership.MaxQuery), membership.ErrTooLarge)
		want(query(alpha, "_q", 0), membership.ErrReserved)
		want(query(bravo, "q", 0), kith.ErrNoMessages)

		for _, body := range []string{"", "x", "\xff\xffshort"} {
			if _, err := alpha.Request(ctx, "alpha", "kith.broadcast", []byte(body)); err == nil || strings.Contains(err.Error(), "panic") {
				t.Errorf("the body %q: %v", body, err)
			}
		}

		// A reader that is stuck in its first broadcast gets 256 more.
		resume, ended := make(chan struct{}), make(chan error)
		read := 0
		go func() {
			var last error
			for _, last = range alpha.Broadcasts(ctx, "slow") {
				<-resume
				read++
			}
			ended <- last
		}()
		for range 300 {
			synctest.Wait()
			want(alpha.Broadcast("slow", nil), nil)
		}
		close(resume)
		if want(<-ended, membership.ErrLagged); read != 1+256+1 {
			t.Errorf("read %d elements", read)
		}

		go func() {
			_, err := lastError(alpha.Broadcasts(ctx, "b"))
			ended <- err
		}()
		synctest.Wait()
		c.Kill("alpha")
		want(<-ended, kith.ErrClosed)
		want(alpha.Broadcast("b", nil), kith.ErrClosed)
		want(query(alpha, "q", 0), kith.ErrClosed)
		_, err := lastError(alpha.Broadcasts(ctx, "b"))
		want(err, kith.ErrClosed)
	})
}

func TestDeprecatedQuery(t *testing.T) {
	kithtest.Virtual(t, 4, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		c.AwaitAlive()
		answer := func(name string, fn func(ctx context.Context, asked string) []byte) {
			c.Node(name).HandleQuery("load", func(ctx context.Context, from string, payload []byte) []byte {
				return fn(ctx, from+":"+string(payload))
			})
		}
		want := func(want ...string) {
			t.Helper()
			var got []string
			for r, err := range c.Node("alpha").Query(t.Context(), "load", []byte("cpu")) {
				got = append(got, fmt.Sprintf("%s %s %v", r.From, r.Payload, err))
			}
			if slices.Sort(got); !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		}

		answer("alpha", func(_ context.Context, asked string) []byte { return []byte(asked) })
		answer("bravo", func(context.Context, string) []byte { return []byte{} })
		answer("charlie", func(context.Context, string) []byte { return nil })
		want("alpha alpha:cpu <nil>", "bravo  <nil>")

		c.Node("bravo").HandleQuery("load", nil)
		answer("charlie", func(context.Context, string) []byte { return make([]byte, membership.MaxQuery+1) })
		answer("delta", func(ctx context.Context, _ string) []byte { <-ctx.Done(); return nil })
		start := time.Now()
		want("alpha alpha:cpu <nil>")
		if took := time.Since(start); took > 5*time.Second {
			t.Errorf("a query without a deadline took %v", took)
		}
	})
}

func TestDeprecatedClientQueues(t *testing.T) {
	kithtest.Virtual(t, 1, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		ctx := sim.WithTimeout(t, time.Minute)
		a, b := c.Node("alpha").Client("a", time.Minute), c.Node("alpha").Client("b", time.Minute)
		defer a.Close()
		defer b.Close()
		name := kith.QueueName{Kind: kith.LockQueue, Name: "l"}

		next, stop := iter.Pull2(b.Follow(ctx, name))
		defer stop()
		if q, err, _ := next(); len(q.Places) != 0 || err != nil {
			t.Fatalf("got %+v, %v", q, err)
		}

		entered := sim.NoError(a.Enter(ctx, kith.EnterRequest{Queue: name, Member: "job#1", Limit: 1}))
		q, err, _ := next()
		if err != nil || len(q.Places) != 1 || q.Revision != entered.Revision || !q.Holds(0) || q.Holds(1) {
			t.Fatalf("got %+v, %v", q, err)
		}
		if other := sim.NoError(a.Look(ctx, kith.QueueName{Kind: kith.GroupQueue, Name: "l"})); len(other.Places) != 0 {
			t.Errorf("the group with the same name: %+v", other)
		}

		_, err = b.Enter(ctx, kith.EnterRequest{Queue: name, Member: "other", Limit: 1, Try: true})
		if held, ok := errors.AsType[*lock.HeldError](err); !ok || held.Owner.Client != "a" {
			t.Errorf("Try: %v", err)
		}

		sim.NoError(a.Update(ctx, name, entered.Token, []byte("data")))
		sim.NoError(b.Break(ctx, name, entered.Token))
		p := sim.NoError(b.Look(ctx, name)).Places[0]
		if p.Member != "job#1" || p.Name != "job" || string(p.Data) != "data" || !p.Revoked || p.Session != entered.Session {
			t.Errorf("got %+v", p)
		}

		if _, err := b.Leave(ctx, name, 0, entered.Token); !errors.Is(err, lock.ErrInvalid) {
			t.Errorf("Leave without a session: %v", err)
		}
		sim.NoError(a.Leave(ctx, name, entered.Session, entered.Token))
		if q, err, _ := next(); len(q.Places) != 0 || err != nil {
			t.Errorf("after Leave: %+v, %v", q, err)
		}

		b.Close()
		if _, err, _ := next(); !errors.Is(err, kith.ErrClosed) {
			t.Errorf("after Close: %v", err)
		}
	})
}

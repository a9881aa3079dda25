package operations_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

// survivesLeader kills the leader, and checks that the other nodes detect that, elect another one
// and keep their locks.
func survivesLeader(t *testing.T, c *kithtest.Cluster, leader *kith.Node) {
	t.Helper()
	var held []context.Context
	for _, n := range sim.OtherNodes(c, leader) {
		held = append(held, sim.MustAcquire(t, n, n.Name()).Context())
	}
	sim.MustAcquire(t, leader, "leader")

	began := time.Now()
	c.Kill(leader.Name())
	sim.MustAcquire(t, c.Nodes()[0], "leader")
	if took := time.Since(began); took > 3*time.Second {
		t.Errorf("the lock of the crashed leader has passed on after %v", took)
	}

	c.AwaitSeen(leader.Name(), membership.StatusFailed)
	time.Sleep(3 * kith.DefaultSessionTTL)
	sim.CheckCluster(t, c)
	for _, ctx := range held {
		if ctx.Err() != nil {
			t.Errorf("a lock was lost: %v", context.Cause(ctx))
		}
	}
}

func TestBlockedLog(t *testing.T) {
	var log process.Output
	opts := kithtest.Options{Conditions: sim.LAN, Logger: slog.New(slog.NewTextHandler(&log, nil))}
	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		c.AwaitAlive()
		leader := sim.AwaitLeader(t, c)
		others := sim.OtherNodes(c, leader)
		for _, n := range others {
			c.BlockLog(n.Name())
		}

		survivesLeader(t, c, leader)
		blocked := func(n *kith.Node) bool {
			return strings.Contains(strings.Join(n.Checkup(t.Context()).Faults, "\n"), "the log is blocked")
		}
		if !blocked(others[0]) || !blocked(others[1]) {
			t.Errorf("no fault is reported:\n%s", c.Table())
		}

		// The node stops in spite of its log.
		c.Restart(leader.Name())
		c.Leave(others[1].Name())

		c.Heal()
		time.Sleep(time.Millisecond)
		want := `msg="member failed" node=` + others[0].Name()
		if blocked(others[0]) || others[0].DroppedLogRecords() != 0 || !strings.Contains(log.String(), want) {
			t.Errorf("after the log has recovered:\n%s\n%s", c.Table(), log.String())
		}
	})
}

// stuckLog is a log handler whose methods all block.
type stuckLog struct{ block func() }

func (s stuckLog) Enabled(context.Context, slog.Level) bool  { s.block(); return true }
func (s stuckLog) Handle(context.Context, slog.Record) error { s.block(); return nil }
func (s stuckLog) WithAttrs([]slog.Attr) slog.Handler        { s.block(); return s }
func (s stuckLog) WithGroup(string) slog.Handler             { s.block(); return s }

// All functions of the program that a node calls block, on two of three nodes.
func TestBlockedCallbacks(t *testing.T) {
	var end chan struct{} // of the bubble
	block := func() { <-end }
	opts := kithtest.Options{Conditions: sim.LAN, Absent: kithtest.Names(3)}
	opts.Configure = func(name string, cfg *kith.Config) {
		if name == "alpha" {
			return
		}
		cfg.Logger = slog.New(stuckLog{block})
		cfg.Problems = func() []string { block(); return nil }
		cfg.Messages.Handlers = []transport.Middleware{func(next transport.Handler) transport.Handler {
			return func(ctx context.Context, m transport.Message) (transport.Message, error) {
				block()
				return next(ctx, m)
			}
		}}
		cfg.Messages.Callers = []transport.CallerMiddleware{func(next transport.Caller) transport.Caller {
			return func(ctx context.Context, peer string, m transport.Message) (transport.Message, error) {
				block()
				return next(ctx, peer, m)
			}
		}}
	}

	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		end = make(chan struct{})
		defer close(end)
		for _, name := range kithtest.Names(3) {
			c.Restart(name)
		}
		sim.AwaitReady(t, c)

		alpha := c.Node("alpha")
		sim.MustSet(t, alpha, "works", "")
		for _, n := range sim.OtherNodes(c, alpha) {
			blockReaders(t, n, block)
			go alpha.Request(t.Context(), n.Name(), "work", nil)
		}
		if err := alpha.TransferLeader(t.Context(), "alpha"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)

		survivesLeader(t, c, alpha)
	})
}

// blockReaders starts everything on n that calls the program, or waits for it to read.
func blockReaders(t *testing.T, n *kith.Node, block func()) {
	ctx := t.Context()
	n.AddProblems(func() []string { block(); return nil })
	n.AddWarnings(func() []string { block(); return nil })
	if err := n.Handle("work", func(context.Context, transport.Message) (transport.Message, error) {
		block()
		return transport.Message{}, nil
	}); err != nil {
		t.Fatal(err)
	}
	context.AfterFunc(sim.MustAcquire(t, n, "after-"+n.Name()).Context(), block)

	go n.Status()
	go n.Checkup(ctx)
	go n.Request(ctx, "alpha", transport.SubjectPing, nil)
	go blockIn(n.WatchMembers(ctx), block)
	go blockIn(n.KV().Watch(ctx, "", 0), block)
	go blockIn(n.Group("group").Watch(ctx), block)
	go blockIn(kv.Typed(n.KV(), "", kv.JSON[int]()).All(ctx), block)
	go n.KV().Update(ctx, "works", func(old []byte) ([]byte, error) { block(); return old, nil })
	go n.Shards("shards", 2).Run(ctx, func(context.Context, *shard.Shard) error { block(); return nil })

	live, err := kv.Typed(n.KV(), "", kv.JSON[int]()).Follow(ctx, n.Name(), kv.FollowOptions[int]{
		OnChange: func(number int) {
			if number > 0 {
				block()
			}
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(live.Close)
	sim.MustSet(t, n, n.Name(), "1")
}

func blockIn[T any](stream func(yield func(T, error) bool), block func()) {
	for range stream {
		block()
		return
	}
}

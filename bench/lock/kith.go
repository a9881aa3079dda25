package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/servers"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/lock"
)

// kithClient is a node whose lockers run in the same process, as in programs that embed kith.
type kithClient struct {
	*servers.KithNode
	openMemberships
	stopBurden func() // nil before the first burdenJob
}

// kithObserver is a holder that joins the servers as an observer.
func kithObserver(ctx context.Context, s harness.Spec) (client, func(), error) {
	node, err := servers.StartKithWith(ctx, s, kith.Config{
		Name:     fmt.Sprint("observer-", os.Getpid()),
		Observer: true,
		Join:     s.Members[0].PeerAddr(),
		Logger:   slog.New(slog.NewTextHandler(os.Stderr, nil)),
	})
	if err != nil {
		return nil, nil, err
	}
	return &kithClient{KithNode: node}, func() { node.Close() }, nil
}

func kithServer(ctx context.Context, s harness.Spec) (client, func(), error) {
	node, err := servers.StartKith(ctx, s, slog.New(slog.NewTextHandler(os.Stderr, nil)))
	if err != nil {
		return nil, nil, err
	}
	return &kithClient{KithNode: node}, func() { node.Close() }, nil
}

// Probe shows that this node's session can hold a lock. After a long pause it has to open a new
// session.
func (c *kithClient) Probe(ctx context.Context, node int) error {
	k := c.locker(fmt.Sprint("probe-", node))
	if err := k.acquire(ctx); err != nil {
		return err
	}
	return k.release(ctx)
}

func (c *kithClient) locker(name string) *kithLocker {
	return &kithLocker{lock: c.Lock(name)}
}

func (c *kithClient) lockers(_ context.Context, targets []target) ([]locker, func(), error) {
	var all []locker
	for _, t := range targets {
		all = append(all, c.locker(t.Lock))
	}
	return all, func() {}, nil
}

func (c *kithClient) failoverLocker(_ context.Context, t target, _ bool) (locker, func(), error) {
	return c.locker(t.Lock), func() {}, nil
}

type kithLocker struct {
	lock *lock.Lock
	held *lock.Held
}

func (k *kithLocker) acquire(ctx context.Context) (err error) {
	k.held, err = k.lock.Acquire(ctx)
	return err
}

func (k *kithLocker) release(ctx context.Context) error { return k.held.Release(ctx) }

func (c *kithClient) newGroupClient(_ context.Context, _ int, name string) (groupClient, error) {
	return kithGroupClient{c.KithNode, name}, nil
}

type kithGroupClient struct {
	node *servers.KithNode
	name string
}

func (m kithGroupClient) join(ctx context.Context, name string) (func(context.Context) error, error) {
	s, err := m.node.Group(name).Join(ctx, group.Name(m.name))
	if err != nil {
		return nil, err
	}
	return s.Leave, nil
}

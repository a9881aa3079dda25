package main

import (
	"context"
	"log/slog"
	"os"
	"slices"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/servers"
	"github.com/kith-go/kith/kv"
)

// kithClient is a node whose callers run in the same process.
type kithClient struct {
	*servers.KithNode
	snapshots *lastSnapshot
}

// kithServer starts a node with its HTTP API.
func kithServer(ctx context.Context, s harness.Spec) (client, func(), error) {
	snapshots := new(lastSnapshot)
	log := slog.New(&snapshotHandler{slog.NewTextHandler(os.Stderr, nil), snapshots})
	node, stop, err := servers.StartKithWithAPI(ctx, s, log)
	if err != nil {
		return nil, nil, err
	}
	return &kithClient{node, snapshots}, stop, nil
}

// Probe implements [harness.Prober].
func (c *kithClient) Probe(ctx context.Context, node int) error { return probe(ctx, c, node) }

func (c *kithClient) conns(_ context.Context, _, n int) ([]conn, error) {
	return slices.Repeat([]conn{kithConn{c.KV(), c.KV().Stale()}}, n), nil
}

func (c *kithClient) newest() (interval, bool) { return c.snapshots.get() }

type kithConn struct{ store, stale *kv.Store }

func (c kithConn) put(ctx context.Context, key string, value []byte) error {
	_, err := c.store.Set(ctx, key, value)
	return err
}

func (c kithConn) read(ctx context.Context, key string) error {
	_, err := c.store.Get(ctx, key)
	return err
}

func (c kithConn) readLocal(ctx context.Context, key string) error {
	_, err := c.stale.Get(ctx, key)
	return err
}

// listAround lists the 100 keys that differ from key in the last two digits.
func (c kithConn) listAround(ctx context.Context, key string) error {
	_, err := c.stale.List(ctx, key[:len(key)-2])
	return err
}

// update implements updater.
func (c kithConn) update(ctx context.Context, key string, fn func([]byte) []byte) error {
	_, err := c.store.Update(ctx, key, func(old []byte) ([]byte, error) { return fn(old), nil })
	return err
}

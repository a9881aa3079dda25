package main

import (
	"context"
	"log/slog"
	"os"

	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/servers"
	"github.com/kith-go/kith/client"
)

// registry lists the child processes and their jobs.
var registry = harness.Registry[system]{
	Kinds: map[string]func(context.Context, harness.Spec) (system, func(), error){
		"kith": func(ctx context.Context, s harness.Spec) (system, func(), error) {
			n, stop, err := servers.StartKithWithAPI(ctx, s, slog.New(slog.NewTextHandler(os.Stderr, nil)))
			return embedded{n}, stop, err
		},
		"kith-load": func(_ context.Context, s harness.Spec) (system, func(), error) {
			return overHTTP{members: s.Members}, func() {}, nil
		},
		"etcd": func(ctx context.Context, s harness.Spec) (system, func(), error) {
			stop, err := servers.StartEtcd(ctx, s)
			return nil, stop, err
		},
		"etcd-load": func(_ context.Context, s harness.Spec) (system, func(), error) {
			c := servers.NewEtcdClients(s)
			return etcd{c}, c.Close, nil
		},
	},
	Jobs: map[string]func() harness.Job[system]{"load": func() harness.Job[system] { return new(load) }},
}

// system is a way to reach a cluster.
type system interface {
	harness.Prober
	connect(ctx context.Context, node int) (conn, error)
}

// conn has the operations at one node. They are safe for concurrent use.
type conn struct {
	put   func(ctx context.Context, key string, value []byte) error
	lock  func(ctx context.Context, name string) error   // acquires and releases
	list  func(ctx context.Context, prefix string) error // only over HTTP
	close func()
}

type embedded struct{ *servers.KithNode }

// Probe implements [harness.Prober].
func (n embedded) Probe(ctx context.Context, _ int) error { return n.put(ctx, "probe", nil) }

func (n embedded) put(ctx context.Context, key string, value []byte) error {
	_, err := n.KV().Set(ctx, key, value)
	return err
}

func (n embedded) connect(context.Context, int) (conn, error) {
	lock := func(ctx context.Context, name string) error {
		held, err := n.Lock(name).Acquire(ctx)
		if err != nil {
			return err
		}
		return held.Release(ctx)
	}
	return conn{put: n.put, lock: lock, close: func() {}}, nil
}

type overHTTP struct {
	harness.NoProber // the nodes themselves are probed
	members          []harness.Member
}

func (h overHTTP) connect(ctx context.Context, node int) (conn, error) {
	c, err := client.New(h.members[node].ExtraAddr(), "")
	if err != nil {
		return conn{}, err
	}
	session, err := c.Session(ctx, client.SessionOptions{})
	if err != nil {
		return conn{}, err
	}

	return conn{
		put: func(ctx context.Context, key string, value []byte) error {
			_, err := c.Set(ctx, key, value, client.WriteOptions{})
			return err
		},
		lock: func(ctx context.Context, name string) error {
			held, err := session.Lock(ctx, name, client.LockOptions{})
			if err != nil {
				return err
			}
			return held.Release(ctx)
		},
		list: func(ctx context.Context, prefix string) error {
			_, err := c.List(ctx, prefix, "", 0)
			return err
		},
		close: func() {
			session.Close(ctx)
			c.Close()
		},
	}, nil
}

type etcd struct{ *servers.EtcdClients }

// Probe implements [harness.Prober].
func (e etcd) Probe(ctx context.Context, node int) error {
	pool, err := e.Pool(node, 1)
	if err == nil {
		_, err = pool[0].Put(ctx, "probe", "")
	}
	return err
}

func (e etcd) connect(_ context.Context, node int) (conn, error) {
	pool, err := e.Pool(node, 1)
	if err != nil {
		return conn{}, err
	}
	session, err := concurrency.NewSession(pool[0])
	if err != nil {
		return conn{}, err
	}

	return conn{
		put: func(ctx context.Context, key string, value []byte) error {
			_, err := pool[0].Put(ctx, key, string(value))
			return err
		},
		lock: func(ctx context.Context, name string) error {
			mutex := concurrency.NewMutex(session, name)
			if err := mutex.Lock(ctx); err != nil {
				return err
			}
			return mutex.Unlock(ctx)
		},
		close: session.Orphan,
	}, nil
}

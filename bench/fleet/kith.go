package main

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/servers"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/lock"
)

// keyFile has the cluster key. It is beside the state directories.
const keyFile = "key"

// kithNode is a voter or an observer that holds a lock of its own.
type kithNode struct {
	*servers.KithNode
	held     *lock.Held
	profiler *profiler
}

func startVoter(ctx context.Context, s harness.Spec) (client, func(), error) {
	return startNode(ctx, s, servers.KithConfig(s))
}

func startObserver(ctx context.Context, s harness.Spec) (client, func(), error) {
	var contacts []string
	for _, m := range s.Members {
		contacts = append(contacts, m.PeerAddr())
	}

	return startNode(ctx, s, kith.Config{
		Name:     fmt.Sprint("observer-", s.Node),
		Observer: true,
		Join:     strings.Join(contacts, ","),
	})
}

func startNode(ctx context.Context, s harness.Spec, cfg kith.Config) (client, func(), error) {
	key, err := os.ReadFile(filepath.Join(filepath.Dir(s.Members[0].Dir), keyFile))
	if err != nil {
		return nil, nil, err
	}
	cfg.Key, cfg.Logger = string(key), slog.New(slog.NewTextHandler(os.Stderr, nil))

	n := new(kithNode)
	if n.profiler, err = startProfiler(s.Profile, cfg.Name); err != nil {
		return nil, nil, err
	}
	if n.KithNode, err = servers.StartKithWith(ctx, s, cfg); err != nil {
		return nil, nil, err
	}

	if err = n.Ready(ctx); err == nil {
		n.held, err = n.Lock("own/" + cfg.Name).Acquire(ctx)
	}
	if err != nil {
		return nil, nil, errors.Join(err, n.Close())
	}
	return n, func() { n.Close() }, nil
}

func (n *kithNode) Probe(ctx context.Context, node int) error { return n.put(ctx, node, "probe", nil) }

func (n *kithNode) put(ctx context.Context, _ int, key string, value []byte) error {
	_, err := n.KV().Set(ctx, key, value)
	return err
}

func (n *kithNode) watch(ctx context.Context, key string) (func() (string, error), error) {
	pull, _ := iter.Pull2(n.KV().WatchKey(ctx, key, 0)) // it runs until the process ends
	next := func(want kv.Kind) (string, error) {
		change, err, _ := pull()
		if err == nil && change.Kind != want {
			err = fmt.Errorf("the watch has reported %q, want %q", change.Kind, want)
		}
		return string(change.Value), err
	}

	_, err := next(kv.Synced)
	return func() (string, error) { return next(kv.Written) }, err
}

// checkJob fails unless the node has held its lock since it started.
type checkJob struct{}

func (*checkJob) Run(_ context.Context, c client) (any, error) {
	return nil, context.Cause(c.(*kithNode).held.Context())
}

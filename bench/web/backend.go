package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"strconv"
	"time"

	"github.com/alexedwards/scs/goredisstore"
	"github.com/alexedwards/scs/v2"
	"github.com/go-redis/redis_rate/v10"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/servers"
	"github.com/kith-go/kith/bench/servers/redisserver"
	kithscs "github.com/kith-go/kith/contrib/scs"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/ratelimit"
)

// registry lists the child processes and their jobs.
var registry = harness.Registry[backend]{
	Kinds: map[string]func(context.Context, harness.Spec) (backend, func(), error){
		"kith":                         startKith,
		redisserver.Durable + "-load":  dialRedis,
		redisserver.Defaults + "-load": dialRedis,
	},
	Jobs: map[string]func() harness.Job[backend]{
		"load":  func() harness.Job[backend] { return new(loadJob) },
		"fill":  func() harness.Job[backend] { return new(fillJob) },
		"flood": func() harness.Job[backend] { return new(floodJob) },

		"applied index": func() harness.Job[backend] { return new(appliedJob) },
	},
}

// backend is where a web service keeps its counts and sessions.
type backend interface {
	harness.Prober
	// limiter returns a limiter that allows each client this many calls in an hour.
	limiter(name string, calls int) (allowFunc, error)
	// sessions returns the store of sessions. With touchAfter, kith's has the option TouchAfter.
	sessions(touchAfter bool) scs.CtxStore
	// memory returns the bytes that the server uses.
	memory(ctx context.Context) (float64, error)
}

// allowFunc reports whether a call of a client is allowed.
type allowFunc func(ctx context.Context, client string) (bool, error)

// kithBackend is a node whose callers run in the same process.
type kithBackend struct {
	*servers.KithNode
	store, touchingStore *kithscs.Store
}

func startKith(ctx context.Context, s harness.Spec) (backend, func(), error) {
	keyring, err := kv.NewKeyring(bytes.Repeat([]byte{1}, 32))
	if err != nil {
		return nil, nil, err
	}
	node, err := servers.StartKith(ctx, s, slog.New(slog.NewTextHandler(os.Stderr, nil)))
	if err != nil {
		return nil, nil, err
	}

	store, err := kithscs.New(node.Node, keyring)
	if err != nil {
		return nil, nil, errors.Join(err, node.Close())
	}
	touchingStore, err := kithscs.New(node.Node, keyring, kithscs.TouchAfter(time.Minute))
	if err != nil {
		return nil, nil, errors.Join(err, node.Close())
	}
	return &kithBackend{node, store, touchingStore}, func() { node.Close() }, nil
}

// Probe implements [harness.Prober]. Its Add raises the feature level before any measurement.
func (b *kithBackend) Probe(ctx context.Context, _ int) error {
	_, err := b.KV().Add(ctx, "probe", 1)
	return err
}

func (b *kithBackend) limiter(name string, calls int) (allowFunc, error) {
	limiter, err := ratelimit.New(b.Node, name, ratelimit.Limit{Calls: calls, Per: time.Hour, Clients: mostItems})
	return func(ctx context.Context, client string) (bool, error) {
		result, err := limiter.Allow(ctx, client)
		return result.Allowed, err
	}, err
}

func (b *kithBackend) sessions(touchAfter bool) scs.CtxStore {
	if touchAfter {
		return b.touchingStore
	}
	return b.store
}

func (*kithBackend) memory(context.Context) (float64, error) {
	runtime.GC()
	runtime.GC() // empties the pools
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc), nil
}

// redisBackend is a client of Redis's primary.
type redisBackend struct{ redisserver.Client }

func dialRedis(_ context.Context, s harness.Spec) (backend, func(), error) {
	b := redisBackend{redisserver.Dial(s, callers)}
	return b, func() { b.Primary.Close() }, nil
}

func (b redisBackend) limiter(name string, calls int) (allowFunc, error) {
	limiter, limit := redis_rate.NewLimiter(b.Primary), redis_rate.PerHour(calls)
	return func(ctx context.Context, client string) (bool, error) {
		result, err := limiter.Allow(ctx, name+":"+client, limit)
		return err == nil && result.Allowed > 0, err
	}, nil
}

func (b redisBackend) sessions(bool) scs.CtxStore { return goredisstore.New(b.Primary) }

func (b redisBackend) memory(ctx context.Context) (float64, error) {
	info := b.Primary.InfoMap(ctx, "memory")
	used, err := strconv.ParseFloat(info.Item("Memory", "used_memory"), 64)
	if err != nil {
		return 0, fmt.Errorf("redis: used_memory: %w", errors.Join(info.Err(), err))
	}
	return used, nil
}

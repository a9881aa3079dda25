package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"sync"

	"github.com/kith-go/kith/bench/harness"
)

// The data that is written to each system.
const (
	valueSize = 128 // bytes
	keyCount  = 10_000
)

func keyName(i int) string { return fmt.Sprintf("bench/%08d", i) }

// usualKeys returns the keys that all systems have. They are read-only.
var usualKeys = sync.OnceValue(func() []string { return keyNames(keyCount) })

// keyNames returns the first n keys.
func keyNames(n int) []string {
	keys := make([]string, n)
	for i := range keys {
		keys[i] = keyName(i)
	}
	return keys
}

// operation is what callers do.
type operation string

const (
	puts       operation = "puts"
	reads      operation = "linearizable reads"
	localReads operation = "local reads"
	lists      operation = "local lists"
)

// loadJob is a closed loop in which each caller does Op.
type loadJob struct {
	harness.Loop
	Op   operation
	Node int // that serves the callers
	Keys int // how many it uses, if not keyCount
}

// ProfileName implements [harness.Profiled].
func (l *loadJob) ProfileName() string { return fmt.Sprintf("%s-%d", l.Op, l.Callers) }

// Run returns a *harness.Sample.
func (l *loadJob) Run(ctx context.Context, c client) (any, error) {
	conns, err := c.conns(ctx, l.Node, l.Callers)
	if err != nil {
		return nil, err
	}
	if l.Keys > 0 { // a million prepared names would be work for the collector, too
		return l.Loop.Run(ctx, func(i int) func(context.Context) error { return l.Op.among(conns[i], l.Keys, keyName) })
	}
	keys := keyNames(keyCount)
	return l.Loop.Run(ctx, func(i int) func(context.Context) error { return l.Op.with(conns[i], keys) })
}

// with returns a function that does the operation with a random key. Updates and adds all use the same key.
func (op operation) with(to conn, keys []string) func(context.Context) error {
	return op.among(to, len(keys), func(i int) string { return keys[i] })
}

// among is with for the keys that name returns for 0 to n-1.
func (op operation) among(to conn, n int, name func(int) string) func(context.Context) error {
	random := rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))
	value := make([]byte, valueSize)
	do := map[operation]func(context.Context, string) error{
		puts: func(ctx context.Context, key string) error {
			binary.LittleEndian.PutUint64(value, random.Uint64()) // makes the value unique
			return to.put(ctx, key, value)
		},
		reads:      to.read,
		localReads: to.readLocal,
		lists:      func(ctx context.Context, key string) error { return to.(kithConn).listAround(ctx, key) },
		updates:    func(ctx context.Context, _ string) error { return increment(ctx, to) },
		adds:       func(ctx context.Context, _ string) error { return add(ctx, to) },
	}[op]
	return func(ctx context.Context) error { return do(ctx, name(random.IntN(n))) }
}

// fillJob writes the first Keys keys through Node.
type fillJob struct {
	Node, Keys int
	Shuffle    bool // in random order
}

// Run returns only an error.
func (f *fillJob) Run(ctx context.Context, c client) (any, error) {
	conns, err := c.conns(ctx, f.Node, 256)
	if err != nil {
		return nil, err
	}
	keys, value := keyNames(f.Keys), make([]byte, valueSize)
	if f.Shuffle {
		rand.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
	}
	return nil, harness.Parallel(len(conns), len(keys), func(worker, i int) error {
		return conns[worker].put(ctx, keys[i], value)
	})
}

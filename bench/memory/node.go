package main

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"runtime/debug"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/servers"
)

const writers = 64

// registry lists the child processes and their jobs.
var registry = harness.Registry[node]{
	Kinds: map[string]func(context.Context, harness.Spec) (node, func(), error){"kith": startNode},
	Jobs: map[string]func() harness.Job[node]{
		"limit": func() harness.Job[node] { return new(limitJob) },
		"write": func() harness.Job[node] { return new(writeJob) },
	},
}

type node struct{ *servers.KithNode }

func startNode(ctx context.Context, s harness.Spec) (node, func(), error) {
	n, stop, err := servers.StartKithWithAPI(ctx, s, slog.New(slog.NewTextHandler(os.Stderr, nil)))
	return node{n}, stop, err
}

// Probe implements [harness.Prober].
func (n node) Probe(ctx context.Context, _ int) error {
	_, err := n.KV().Set(ctx, "probe", nil)
	return err
}

// limitJob has the effect of GOMEMLIMIT, unless MiB is 0.
type limitJob struct{ MiB int }

// Run returns nothing.
func (j *limitJob) Run(context.Context, node) (any, error) {
	if j.MiB > 0 {
		debug.SetMemoryLimit(int64(j.MiB) << 20)
	}
	return nil, nil
}

// writeJob writes keys in order, or at random.
type writeJob struct {
	Keys, ValueBytes, Writes int
	Random                   bool
}

func keyName(i int) string { return fmt.Sprintf("k/%08d", i) }

// ProfileName implements [harness.Profiled].
func (j *writeJob) ProfileName() string { return fmt.Sprint(j.Writes, "-", j.Random) }

// Run returns only an error.
func (j *writeJob) Run(ctx context.Context, n node) (any, error) {
	value := bytes.Repeat([]byte("v"), j.ValueBytes)
	return nil, harness.Parallel(writers, j.Writes, func(_, i int) error {
		if j.Random {
			i = rand.N(j.Keys)
		}
		_, err := n.KV().Set(ctx, keyName(i), value)
		return err
	})
}

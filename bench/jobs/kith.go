package main

import (
	"context"
	"log/slog"
	"os"
	"strconv"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/servers"
	"github.com/kith-go/kith/internal/api/jobstore"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/jobs"
	"github.com/kith-go/kith/kv"
)

type kithQueue struct {
	*servers.KithNode
	jobs *jobs.Queue[args]
}

func startKith(ctx context.Context, s harness.Spec) (queue, func(), error) {
	node, err := servers.StartKith(ctx, s, slog.New(slog.NewTextHandler(os.Stderr, nil)))
	if err != nil {
		return nil, nil, err
	}
	return kithQueue{node, jobs.New[args](node.Node, queueName, jobs.Options{})}, func() { node.Close() }, nil
}

// Probe implements [harness.Prober].
func (q kithQueue) Probe(ctx context.Context, _ int) error {
	_, err := q.KV().Set(ctx, "probe", nil)
	return err
}

func (q kithQueue) add(ctx context.Context, a args) error {
	_, err := q.jobs.Add(ctx, a)
	return err
}

func (q kithQueue) work(ctx context.Context, slots int, fn func(args)) (func() error, error) {
	w := q.jobs.Worker(slots, func(_ context.Context, j *jobs.Job[args]) error {
		if fn(j.Args); j.Args.Writes {
			j.Txn.Then(kv.OpSet("results/"+strconv.Itoa(j.Args.N), []byte("ok")))
		}
		return nil
	})
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()
	return func() error { w.Stop(); return <-ended }, nil
}

func (q kithQueue) isEmpty(context.Context) (bool, error) {
	empty := true
	err := q.Sys().View(func(m *state.Machine) {
		for range m.Range(jobstore.KeysOf(queueName).Job(""), "") {
			empty = false
			return
		}
	})
	return empty, err
}

// transactions returns the number of kith's writes so far, and 0 for the other systems.
func transactions(q queue) (n uint64, err error) {
	if k, ok := q.(kithQueue); ok {
		err = k.Sys().View(func(m *state.Machine) { n = m.Revision() })
	}
	return n, err
}

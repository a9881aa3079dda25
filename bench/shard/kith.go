package main

import (
	"context"
	"log"
	"log/slog"
	"os"
	"strconv"
	"sync"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/servers"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport"
)

// echoSubject is the subject of the requests with which calls by key are compared.
const echoSubject = "echo"

// kithWorker is a node that runs shards.
type kithWorker struct {
	node    *servers.KithNode
	journal *journal
	set     *shard.Set // nil before work
	job     workJob
	states  sync.Map // of kithState, by shard
	running sync.WaitGroup
}

func startKith(ctx context.Context, s harness.Spec, j *journal) (system, error) {
	node, err := servers.StartKith(ctx, s, slog.New(slog.NewTextHandler(os.Stderr, nil)))
	if err != nil {
		return nil, err
	}
	if err := node.Handle(echoSubject, echo); err != nil {
		return nil, err
	}
	return &kithWorker{node: node, journal: j}, node.Ready(ctx)
}

func echo(_ context.Context, m transport.Message) (transport.Message, error) {
	return transport.Message{Body: m.Body}, nil
}

func (w *kithWorker) work(ctx context.Context, job workJob) error {
	w.job, w.set = job, w.node.Shards("bench", job.Shards)
	w.running.Go(func() { log.Print("Run has returned: ", w.set.Run(ctx, w.own)) })
	return nil
}

// own serves a shard.
func (w *kithWorker) own(ctx context.Context, s *shard.Shard) error {
	if w.job.Fails {
		return errBadRelease
	}
	if w.job.State {
		j, err := shard.OpenJournal(ctx, s, (*shardState).put)
		if err != nil {
			return err
		}

		w.states.Store(s.Index(), kithState{s, j})
		defer w.states.Delete(s.Index())
	}

	s.Handle(echo)
	w.journal.add(gained, s.Index())

	<-s.Draining()
	w.journal.add(lost, s.Index())
	return nil
}

func (w *kithWorker) call(ctx context.Context, key string) error {
	_, err := w.set.Call(ctx, key, payload)
	return err
}

func (w *kithWorker) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), harness.StartTimeout)
	defer cancel()

	if err := w.node.Leave(ctx); err != nil {
		log.Print(err)
	}
	w.running.Wait()
}

// leaderJob returns the index of the Raft leader of kith.
type leaderJob struct{}

func (*leaderJob) Run(ctx context.Context, w *worker) (any, error) {
	return w.system.(*kithWorker).node.Leader(ctx, 0)
}

// rateJob measures calls by key, or requests to the owners of the same keys. All owners are other
// nodes.
type rateJob struct {
	Loop  harness.Loop
	ByKey bool
}

func (j *rateJob) Run(ctx context.Context, worker *worker) (any, error) {
	w := worker.system.(*kithWorker)

	var keys, owners []string
	for i := range 4096 {
		key := "tenant-" + strconv.Itoa(i)
		owner, err := w.set.Owner(key)
		if err != nil {
			return nil, err
		}
		if owner.Node != w.node.Name() {
			keys, owners = append(keys, key), append(owners, owner.Node)
		}
	}

	return j.Loop.Run(ctx, func(caller int) func(context.Context) error {
		next := caller * len(keys) / j.Loop.Callers
		return func(ctx context.Context) (err error) {
			next = (next + 1) % len(keys)
			if j.ByKey {
				_, err = w.set.Call(ctx, keys[next], payload)
			} else {
				_, err = w.node.Request(ctx, owners[next], echoSubject, payload)
			}
			return err
		}
	})
}

package faults_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

// randomShardOptions returns the options of all workers. If loads may hang they have a time limit,
// since the default would take ten minutes.
func randomShardOptions(chance *rand.Rand, workers int, mayHang bool) []shard.Option {
	options := []shard.Option{shard.DrainTimeout(2 * time.Second)}
	if mayHang || chance.IntN(2) == 0 {
		options = append(options, shard.LoadTimeout(3*time.Second))
	}

	for _, option := range []shard.Option{
		shard.Weight(1 + chance.IntN(9)),
		shard.MaxLoads(1 + chance.IntN(3)),
		shard.MaxMoves(1 + chance.IntN(3)),
		shard.MinWorkers(1 + chance.IntN(workers)),
		shard.HandlerOptions(transport.Concurrency(4 + chance.IntN(8))),
	} {
		if chance.IntN(2) == 0 {
			options = append(options, option)
		}
	}
	return options
}

// poison makes shards fail while they load, on all workers.
type poison struct {
	index   int             // of the shard; negative for all
	victims chan *kith.Node // nil unless it kills
}

// load is the beginning of a shard's function. p may be nil.
func (p *poison) load(ctx context.Context, node *kith.Node, index int) error {
	if p == nil || p.index >= 0 && p.index != index {
		return nil
	}

	if p.victims != nil {
		select {
		case p.victims <- node:
			<-ctx.Done()
		case <-ctx.Done():
		}
	}
	return errors.New("poison")
}

// containBadShards checks that nothing else is harmed while one shard fails or kills, or while no shard can load.
func (s *shardService) containBadShards(chance *rand.Rand, names []string, mayKill bool) {
	s.awaitStatus("the earlier faults to be over", nil, func(i shard.Info) bool {
		return i.Failed == 0 && !i.Moving && i.Age > 6*time.Second
	})

	bad := chance.Perm(s.count)[:1]
	p := &poison{index: bad[0]}
	switch kind := chance.IntN(4); {
	case kind < 2:
		p.index, bad = -1, chance.Perm(s.count)[:1+chance.IntN(s.count)]
	case kind == 2 && mayKill:
		p.victims = make(chan *kith.Node)
	}
	s.t.Logf("shards %v of %d fail; all loads fail: %v; they kill: %v", bad, s.count, p.index < 0, p.victims != nil)

	var harm *harmWatch
	if p.victims == nil {
		harm = watchHarm(s.t, s.c)
	}
	s.poison.Store(p)
	s.restartShards(bad)

	if p.index < 0 {
		time.Sleep(8 * time.Second)
	} else {
		s.awaitStatus("a quarantine", p.victims, func(i shard.Info) bool {
			return i.Index == p.index && i.NextTrial > 0 && i.Owner == "" || i.Index != p.index && i.Age > 0 && i.Quarantine == ""
		})
	}
	s.wantReadyForShards(names)
	if harm != nil {
		harm.check(s.t, tolerance{sound: s.c.Nodes(), shards: bad})
	}

	s.poison.Store(nil)
	_, err := s.set(s.c.Nodes()[0]).Retry(sim.WithTimeout(s.t, time.Minute))
	s.must(err)
}

// restartShards makes the owners of shards give them up.
func (s *shardService) restartShards(indexes []int) {
	node := s.c.Nodes()[0]
	status, err := s.set(node).Status()
	s.must(err)

	for _, index := range indexes {
		s.must(node.Lock(state.ShardLock(status.Name, index)).Revoke(sim.WithTimeout(s.t, time.Minute), status.Shards[index].Token))
	}
}

// awaitStatus waits until all shards match. Meanwhile it kills and restarts the victims.
func (s *shardService) awaitStatus(what string, victims <-chan *kith.Node, match func(shard.Info) bool) {
	s.t.Helper()

	for deadline := time.Now().Add(5 * time.Minute); ; {
		select {
		case node := <-victims:
			s.nodeStopped(node.Name())
			s.c.Kill(node.Name())
			s.c.Restart(node.Name())
		case <-time.After(500 * time.Millisecond):
		}

		status, err := s.set(s.c.Nodes()[0]).Status()
		if err == nil && !slices.ContainsFunc(status.Shards, func(i shard.Info) bool { return !match(i) }) {
			return
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("waiting for %s: %+v, error %v", what, status, err)
		}
	}
}

// wantReadyForShards fails the test if shards make one of these nodes unready. A node whose only
// shard has failed on purpose is rightly unready, but only until its trial.
func (s *shardService) wantReadyForShards(names []string) {
	for _, name := range names {
		var unready string
		for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(200 * time.Millisecond) {
			unready = fmt.Sprint(s.c.Node(name).CheckReady(sim.WithTimeout(s.t, time.Second)))
			if !strings.Contains(unready, "on purpose") || time.Now().After(deadline) {
				break
			}
		}
		if strings.Contains(unready, "all shards of") {
			s.t.Errorf("%s: %s", name, unready)
		}
	}
}

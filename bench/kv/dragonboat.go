package main

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/lni/dragonboat/v4"
	session "github.com/lni/dragonboat/v4/client"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/plugin/tan"
	"github.com/lni/dragonboat/v4/statemachine"

	"github.com/kith-go/kith/bench/harness"
)

const (
	dragonboatName  = "dragonboat"
	dragonboatShard = 1
	// tanName is dragonboat with its experimental log store, Tan.
	tanName = "dragonboat-tan"
)

// dragonboatClient is a replica of one Raft group, whose callers run in the same process. It uses
// the session without deduplication, which is the faster one.
type dragonboatClient struct {
	putsOnly
	host    *dragonboat.NodeHost
	session *session.Session
}

func dragonboatServer(_ context.Context, s harness.Spec) (client, func(), error) {
	self := s.Members[s.Node]
	cfg := config.NodeHostConfig{
		NodeHostDir:    self.Dir,
		RaftAddress:    self.AdvertisedAddr(),
		ListenAddress:  self.PeerAddr(),
		RTTMillisecond: 100,
	}
	if s.Kind == tanName {
		cfg.Expert.LogDBFactory = tan.Factory
	}
	host, err := dragonboat.NewNodeHost(cfg)
	if err != nil {
		return nil, nil, err
	}

	members := make(map[uint64]dragonboat.Target)
	for i, m := range s.Members {
		members[uint64(i+1)] = m.AdvertisedAddr()
	}
	create := func(_, _ uint64) statemachine.IStateMachine { return dragonboatMachine{newMapStore()} }
	err = host.StartReplica(members, false, create, config.Config{
		ShardID:            dragonboatShard,
		ReplicaID:          uint64(s.Node + 1),
		ElectionRTT:        10,
		HeartbeatRTT:       1,
		CheckQuorum:        true,
		PreVote:            true,
		SnapshotEntries:    1_000_000,
		CompactionOverhead: 5000,
	})
	if err != nil {
		host.Close()
		return nil, nil, err
	}
	return &dragonboatClient{host: host, session: host.GetNoOPSession(dragonboatShard)}, host.Close, nil
}

// Probe implements [harness.Prober].
func (c *dragonboatClient) Probe(ctx context.Context, node int) error { return probe(ctx, c, node) }

// Leader implements [harness.Prober].
func (c *dragonboatClient) Leader(context.Context, int) (int, error) {
	id, _, known, err := c.host.GetLeaderID(dragonboatShard)
	if err == nil && !known {
		err = errors.New("dragonboat: no leader")
	}
	return int(id) - 1, err
}

func (c *dragonboatClient) conns(_ context.Context, _, n int) ([]conn, error) {
	return slices.Repeat([]conn{c}, n), nil
}

// put uses Propose, because SyncPropose needs a context with a deadline, and so a timer.
func (c *dragonboatClient) put(_ context.Context, key string, value []byte) error {
	request, err := c.host.Propose(c.session, encodePut(key, value), harness.CallTimeout)
	if err != nil {
		return err
	}
	defer request.Release()

	if result := <-request.ResultC(); !result.Completed() {
		return errors.New("dragonboat: the proposal was dropped or has timed out")
	}
	return nil
}

func (c *dragonboatClient) read(ctx context.Context, key string) error {
	ctx, cancel := context.WithTimeout(ctx, harness.CallTimeout)
	defer cancel()
	_, err := c.host.SyncRead(ctx, dragonboatShard, key)
	return err
}

// dragonboatMachine implements [statemachine.IStateMachine].
type dragonboatMachine struct{ *mapStore }

func (m dragonboatMachine) Update(e statemachine.Entry) (statemachine.Result, error) {
	m.apply(e.Cmd)
	return statemachine.Result{}, nil
}

func (m dragonboatMachine) SaveSnapshot(w io.Writer, _ statemachine.ISnapshotFileCollection, _ <-chan struct{}) error {
	return m.save(w)
}

func (m dragonboatMachine) RecoverFromSnapshot(r io.Reader, _ []statemachine.SnapshotFile, _ <-chan struct{}) error {
	return m.load(r)
}

func (m dragonboatMachine) Lookup(key any) (any, error) { return m.get(key.(string)), nil }
func (dragonboatMachine) Close() error                  { return nil }

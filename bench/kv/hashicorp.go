package main

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/kith-go/kith/bench/harness"
)

const hashicorpName = "hashicorp"

// hashicorpClient is a server of hashicorp/raft, whose callers run in the same process.
type hashicorpClient struct {
	putsOnly
	raft    *raft.Raft
	members []harness.Member
}

func hashicorpServer(_ context.Context, s harness.Spec) (client, func(), error) {
	bolt, err := raftboltdb.New(raftboltdb.Options{
		Path:        filepath.Join(s.Members[s.Node].Dir, "raft.db"),
		BoltOptions: &bbolt.Options{NoFreelistSync: true, FreelistType: bbolt.FreelistMapType},
	})
	if err != nil {
		return nil, nil, err
	}

	node, err := startHashicorp(s, bolt)
	if err != nil {
		return nil, nil, errors.Join(err, bolt.Close())
	}
	stop := func() {
		node.Shutdown().Error()
		bolt.Close()
	}
	return &hashicorpClient{raft: node, members: s.Members}, stop, nil
}

func startHashicorp(s harness.Spec, bolt *raftboltdb.BoltStore) (*raft.Raft, error) {
	self := s.Members[s.Node]
	cfg := raft.DefaultConfig()
	cfg.LocalID, cfg.LogLevel = raft.ServerID(self.Name), "WARN"
	cfg.BatchApplyCh, cfg.MaxAppendEntries = true, 1024 // the largest batches that it allows

	log, err := raft.NewLogCache(4096, bolt)
	if err != nil {
		return nil, err
	}
	snapshots, err := raft.NewFileSnapshotStore(self.Dir, 2, os.Stderr)
	if err != nil {
		return nil, err
	}
	transport, err := raft.NewTCPTransport(self.PeerAddr(), nil, 3, harness.DrainTimeout, os.Stderr)
	if err != nil {
		return nil, err
	}

	var voters raft.Configuration
	for _, m := range s.Members {
		voters.Servers = append(voters.Servers, raft.Server{ID: raft.ServerID(m.Name), Address: raft.ServerAddress(m.PeerAddr())})
	}
	if err := raft.BootstrapCluster(cfg, log, bolt, snapshots, transport, voters); err != nil {
		return nil, errors.Join(err, transport.Close())
	}
	return raft.NewRaft(cfg, hashicorpMachine{newMapStore()}, log, bolt, snapshots, transport)
}

// Probe writes a key if this node leads. A follower forwards no writes, and only needs a leader.
func (c *hashicorpClient) Probe(ctx context.Context, node int) error {
	if leader, err := c.Leader(ctx, node); err != nil || leader != node {
		return err
	}
	return probe(ctx, c, node)
}

// Leader implements [harness.Prober].
func (c *hashicorpClient) Leader(context.Context, int) (int, error) {
	_, id := c.raft.LeaderWithID()
	return harness.IndexOf(c.members, string(id))
}

func (c *hashicorpClient) conns(_ context.Context, _, n int) ([]conn, error) {
	return slices.Repeat([]conn{c}, n), nil
}

func (c *hashicorpClient) put(_ context.Context, key string, value []byte) error {
	return c.raft.Apply(encodePut(key, value), 0).Error()
}

// hashicorpMachine implements [raft.BatchingFSM], and a clone of it [raft.FSMSnapshot].
type hashicorpMachine struct{ *mapStore }

func (m hashicorpMachine) Apply(entry *raft.Log) any {
	if entry.Type == raft.LogCommand {
		m.apply(entry.Data)
	}
	return nil
}

func (m hashicorpMachine) ApplyBatch(entries []*raft.Log) []any {
	for _, entry := range entries {
		m.Apply(entry)
	}
	return make([]any, len(entries))
}

func (m hashicorpMachine) Snapshot() (raft.FSMSnapshot, error) {
	return hashicorpMachine{m.clone()}, nil
}

func (m hashicorpMachine) Restore(r io.ReadCloser) error { return m.load(r) }

func (m hashicorpMachine) Persist(sink raft.SnapshotSink) error {
	if err := m.save(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

func (hashicorpMachine) Release() {}

package servers

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"

	"github.com/kith-go/kith/bench/harness"
)

// StartEtcd starts a member of an etcd cluster with default settings, except for the log level and
// s.Fast, and waits until it is ready.
func StartEtcd(ctx context.Context, s harness.Spec) (stop func(), err error) {
	self := s.Members[s.Node]
	clients := []url.URL{{Scheme: "http", Host: self.ClientAddr()}}
	peers := []url.URL{{Scheme: "http", Host: self.PeerAddr()}}
	cfg := embed.NewConfig()
	cfg.Name, cfg.Dir = self.Name, self.Dir
	cfg.ListenClientUrls, cfg.AdvertiseClientUrls = clients, clients
	cfg.ListenPeerUrls, cfg.AdvertisePeerUrls = peers, []url.URL{{Scheme: "http", Host: self.AdvertisedAddr()}}
	var initial []string
	for _, m := range s.Members {
		initial = append(initial, fmt.Sprintf("%s=http://%s", m.Name, m.AdvertisedAddr()))
	}
	cfg.InitialCluster = strings.Join(initial, ",")
	if s.Replaces {
		cfg.ClusterState = embed.ClusterStateFlagExisting
	}
	if s.Fast { // with shorter ones the least TTL is still one second
		cfg.TickMs, cfg.ElectionMs = 10, 100
	}
	cfg.LogLevel = "warn"
	server, err := embed.StartEtcd(cfg)
	if err != nil {
		return nil, err
	}
	select {
	case <-server.Server.ReadyNotify():
		return server.Close, nil
	case err = <-server.Err():
	case <-server.Server.StopNotify():
		err = errors.New("etcd stopped while it was starting")
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	server.Close()
	return nil, err
}

// EtcdClients has a pool of connections to each member. Each connection has that member as its only
// endpoint, and callers are spread over the connections, as in etcd's own benchmark.
type EtcdClients struct {
	members []harness.Member
	pool    *Pool[*clientv3.Client]
}

// NewEtcdClients returns clients for the members in s, without connections.
func NewEtcdClients(s harness.Spec) *EtcdClients {
	return &EtcdClients{members: s.Members, pool: NewPool(s.Conns, func(_ context.Context, node int) (*clientv3.Client, error) {
		// New does not wait for the connection.
		return clientv3.New(clientv3.Config{Endpoints: []string{s.Members[node].ClientAddr()}, Logger: zap.NewNop()})
	})}
}

// Member returns a member of the cluster.
func (c *EtcdClients) Member(node int) harness.Member { return c.members[node] }

// Close closes all connections.
func (c *EtcdClients) Close() { c.pool.Close(func(client *clientv3.Client) { client.Close() }) }

// Pool returns n connections to a member, or as many as the pool may have.
func (c *EtcdClients) Pool(node, n int) ([]*clientv3.Client, error) {
	return c.pool.Get(context.Background(), node, n)
}

func (c *EtcdClients) status(ctx context.Context, node int) (*clientv3.StatusResponse, error) {
	pool, err := c.Pool(node, 1)
	if err != nil {
		return nil, err
	}
	return pool[0].Status(ctx, c.members[node].ClientAddr())
}

// Leader returns the index of the leader according to node.
func (c *EtcdClients) Leader(ctx context.Context, node int) (int, error) {
	status, err := c.status(ctx, node)
	if err != nil {
		return 0, err
	}
	pool, err := c.Pool(node, 1)
	if err != nil {
		return 0, err
	}
	list, err := pool[0].MemberList(ctx)
	if err != nil {
		return 0, err
	}
	for _, m := range list.Members {
		if m.ID == status.Leader {
			return harness.IndexOf(c.members, m.Name)
		}
	}
	return 0, errors.New("etcd: no leader")
}

// Applied returns the index of the last Raft entry that node has applied.
func (c *EtcdClients) Applied(ctx context.Context, node int) (uint64, error) {
	status, err := c.status(ctx, node)
	if err != nil {
		return 0, err
	}
	return status.RaftAppliedIndex, nil
}

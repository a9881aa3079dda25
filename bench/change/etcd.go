package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/servers"
)

func etcdServer(ctx context.Context, s harness.Spec) (*client, func(), error) {
	stop, err := servers.StartEtcd(ctx, s)
	return nil, stop, err
}

// etcdClient has a client with all members as endpoints, and one for each member.
type etcdClient struct {
	*servers.EtcdClients
	members []harness.Member
	any     *clientv3.Client
}

func etcdLoad(_ context.Context, s harness.Spec) (*client, func(), error) {
	var endpoints []string
	for _, m := range s.Members {
		endpoints = append(endpoints, m.ClientAddr())
	}
	all, err := clientv3.New(clientv3.Config{Endpoints: endpoints, Logger: zap.NewNop()})
	if err != nil {
		return nil, nil, err
	}
	c := &etcdClient{servers.NewEtcdClients(s), s.Members, all}
	return &client{Prober: c, system: c}, func() { all.Close(); c.Close() }, nil
}

// Probe implements [harness.Prober].
func (c *etcdClient) Probe(ctx context.Context, node int) error {
	pool, err := c.Pool(node, 1)
	if err == nil {
		_, err = pool[0].Put(ctx, "probe", "")
	}
	return err
}

func (c *etcdClient) put(ctx context.Context, key string, value []byte) error {
	_, err := c.any.Put(ctx, key, string(value))
	return err
}

// member returns the member with the address of node, as another node sees it.
func (c *etcdClient) member(ctx context.Context, by, node int) (*etcdserverpb.Member, error) {
	pool, err := c.Pool(by, 1)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	list, err := pool[0].MemberList(ctx, clientv3.WithSerializable())
	if err != nil {
		return nil, err
	}
	for _, m := range list.Members {
		if m.PeerURLs[0] == "http://"+c.members[node].PeerAddr() {
			return m, nil
		}
	}
	return nil, errors.New("etcd: no member has the address")
}

func (c *etcdClient) other(node int) int { return (node + 1) % len(c.members) }

func (c *etcdClient) forget(ctx context.Context, node int) error {
	m, err := c.member(ctx, c.other(node), node)
	if err != nil {
		return err
	}
	if _, err := c.any.MemberRemove(ctx, m.ID); err != nil {
		return err
	}
	_, err = c.any.MemberAddAsLearner(ctx, []string{"http://" + c.members[node].PeerAddr()})
	return err
}

func (c *etcdClient) votes(ctx context.Context, node int) (bool, error) {
	m, err := c.member(ctx, c.other(node), node)
	if err != nil || !m.IsLearner {
		return err == nil, err
	}
	_, err = c.any.MemberPromote(ctx, m.ID) // fails until the learner has caught up
	return err == nil, err
}

// edit adds a second peer URL to the last member, or removes it.
func (c *etcdClient) edit(ctx context.Context, n int) error {
	last := len(c.members) - 1
	m, err := c.member(ctx, 0, last)
	if err != nil {
		return err
	}
	urls := m.PeerURLs[:1:1]
	if n%2 == 1 {
		urls = append(urls, fmt.Sprintf("http://localhost:%d", c.members[last].Peer))
	}
	_, err = c.any.MemberUpdate(ctx, m.ID, urls)
	return err
}

func (c *etcdClient) sees(ctx context.Context, node, n int) (bool, error) {
	m, err := c.member(ctx, node, len(c.members)-1)
	return err == nil && len(m.PeerURLs) == 1+n%2, err
}

package main

import (
	"cmp"
	"context"
	"errors"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/servers"
)

func startEtcd(ctx context.Context, s harness.Spec) (client, func(), error) {
	stop, err := servers.StartEtcd(ctx, s)
	return nil, stop, err
}

// etcdClient is a process that writes or watches.
type etcdClient struct {
	*servers.EtcdClients
	server int // that it watches
}

func startEtcdClient(_ context.Context, s harness.Spec) (client, func(), error) {
	c := etcdClient{servers.NewEtcdClients(s), s.Node % len(s.Members)}
	return c, c.Close, nil
}

func (c etcdClient) Probe(ctx context.Context, node int) error { return c.put(ctx, node, "probe", nil) }

func (c etcdClient) put(ctx context.Context, node int, key string, value []byte) error {
	conns, err := c.Pool(node, 1)
	if err == nil {
		_, err = conns[0].Put(ctx, key, string(value))
	}
	return err
}

func (c etcdClient) watch(ctx context.Context, key string) (func() (string, error), error) {
	conns, err := c.Pool(c.server, 1)
	if err != nil {
		return nil, err
	}

	replies := conns[0].Watch(ctx, key, clientv3.WithCreatedNotify())
	if first := <-replies; !first.Created {
		return nil, cmp.Or(first.Err(), errors.New("the watch was not created"))
	}

	var events []*clientv3.Event
	return func() (string, error) {
		for len(events) == 0 {
			reply, open := <-replies
			if !open || reply.Err() != nil {
				return "", cmp.Or(reply.Err(), errors.New("the watch has ended"))
			}
			events = reply.Events
		}

		value := events[0].Kv.Value
		events = events[1:]
		return string(value), nil
	}, nil
}

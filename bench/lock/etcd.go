package main

import (
	"context"
	"errors"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/servers"
)

func etcdServer(ctx context.Context, s harness.Spec) (client, func(), error) {
	stop, err := servers.StartEtcd(ctx, s)
	return nil, stop, err
}

// etcdClient uses etcd's package concurrency. Each job creates its own sessions, because those of a
// paused system expire.
type etcdClient struct {
	*servers.EtcdClients
	size int
	openMemberships
}

func etcdLoad(_ context.Context, s harness.Spec) (client, func(), error) {
	c := &etcdClient{EtcdClients: servers.NewEtcdClients(s), size: s.Conns}
	return c, c.Close, nil
}

// Probe writes a key.
func (c *etcdClient) Probe(ctx context.Context, node int) error {
	pool, err := c.Pool(node, 1)
	if err != nil {
		return err
	}
	_, err = pool[0].Put(ctx, "probe", "")
	return err
}

// etcdSessions opens sessions and closes them together.
type etcdSessions struct {
	client *etcdClient
	all    []*concurrency.Session
}

func (s *etcdSessions) close() {
	for _, each := range s.all {
		each.Close()
	}
}

// open opens a session on the i-th connection to node.
func (s *etcdSessions) open(node, i int, options ...concurrency.SessionOption) (*concurrency.Session, error) {
	pool, err := s.client.Pool(node, s.client.size)
	if err != nil {
		return nil, err
	}
	session, err := concurrency.NewSession(pool[i%len(pool)], options...)
	if err != nil {
		return nil, err
	}
	s.all = append(s.all, session)
	return session, nil
}

// lockers share sessions, as callers in one process do.
func (c *etcdClient) lockers(_ context.Context, targets []target) ([]locker, func(), error) {
	opened := &etcdSessions{client: c}
	sessions, err := shareSessions(targets, c.size, func(node, i int) (*concurrency.Session, error) { return opened.open(node, i) })
	if err != nil {
		opened.close()
		return nil, nil, err
	}
	all := make([]locker, len(targets))
	for i, t := range targets {
		all[i] = etcdLocker{concurrency.NewMutex(sessions[i], "/lock/"+t.Lock)}
	}
	return all, opened.close, nil
}

type etcdLocker struct{ mutex *concurrency.Mutex }

func (e etcdLocker) acquire(ctx context.Context) error { return e.mutex.Lock(ctx) }
func (e etcdLocker) release(ctx context.Context) error { return e.mutex.Unlock(ctx) }

// failoverLocker uses an Election. The victim asks for the lowest TTL, which etcd raises to what its
// election timeout allows.
func (c *etcdClient) failoverLocker(_ context.Context, t target, victim bool) (locker, func(), error) {
	ttl := 60
	if victim {
		ttl = 1
	}

	sessions := &etcdSessions{client: c}
	session, err := sessions.open(t.Node, 0, concurrency.WithTTL(ttl))
	if err != nil {
		return nil, nil, err
	}
	return etcdElection{concurrency.NewElection(session, "/election/"+t.Lock)}, sessions.close, nil
}

type etcdElection struct{ election *concurrency.Election }

func (e etcdElection) acquire(ctx context.Context) error {
	return e.election.Campaign(ctx, "candidate")
}
func (e etcdElection) release(ctx context.Context) error { return e.election.Resign(ctx) }

// newGroupClient opens a session, because an Election allows one candidate for each lease.
func (c *etcdClient) newGroupClient(_ context.Context, node int, name string) (groupClient, error) {
	session, err := (&etcdSessions{client: c}).open(node, 0)
	return etcdGroupClient{session, name}, err
}

type etcdGroupClient struct {
	session *concurrency.Session
	name    string
}

// join writes the same key as Election.Campaign but does not wait. Leaving deletes it as Resign
// does.
func (m etcdGroupClient) join(ctx context.Context, group string) (func(context.Context) error, error) {
	key := fmt.Sprintf("/group/%s/%x", group, m.session.Lease())
	absent := clientv3.Compare(clientv3.CreateRevision(key), "=", 0)
	r, err := m.session.Client().Txn(ctx).If(absent).Then(clientv3.OpPut(key, m.name, clientv3.WithLease(m.session.Lease()))).Commit()
	if err == nil && !r.Succeeded {
		err = errors.New("this member is already in the group")
	}
	if err != nil {
		return nil, err
	}
	own := clientv3.Compare(clientv3.CreateRevision(key), "=", r.Header.Revision)
	return func(ctx context.Context) error {
		r, err := m.session.Client().Txn(ctx).If(own).Then(clientv3.OpDelete(key)).Commit()
		if err == nil && !r.Succeeded {
			err = errors.New("this member has left the group")
		}
		return err
	}, nil
}

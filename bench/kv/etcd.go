package main

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"

	"github.com/valyala/fasthttp"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/servers"
)

func etcdServer(ctx context.Context, s harness.Spec) (client, func(), error) {
	stop, err := servers.StartEtcd(ctx, s)
	return nil, stop, err
}

// etcdClient spreads callers over its connections, as etcd's own benchmark does.
type etcdClient struct {
	*servers.EtcdClients
	members []harness.Member
}

func etcdLoad(_ context.Context, s harness.Spec) (client, func(), error) {
	c := &etcdClient{servers.NewEtcdClients(s), s.Members}
	return c, c.Close, nil
}

// Probe implements [harness.Prober].
func (c *etcdClient) Probe(ctx context.Context, node int) error { return probe(ctx, c, node) }

// resized implements resizer.
func (c *etcdClient) resized(ctx context.Context, n int) (client, func(), error) {
	return etcdLoad(ctx, harness.Spec{Members: c.members, Conns: n})
}

func (c *etcdClient) conns(_ context.Context, node, n int) ([]conn, error) {
	pool, err := c.Pool(node, n)
	if err != nil {
		return nil, err
	}
	conns := make([]conn, n)
	for i := range conns {
		conns[i] = etcdConn{pool[i%len(pool)]}
	}
	return conns, nil
}

// etcdJSON is the name of etcd with callers that use its HTTP API.
const etcdJSON = "etcd-json"

// etcdJSONClient uses that API, a translation of the gRPC API to JSON.
type etcdJSONClient struct {
	*etcdClient
	http *fasthttp.Client
}

func etcdJSONLoad(ctx context.Context, s harness.Spec) (client, func(), error) {
	c, stop, err := etcdLoad(ctx, s)
	return etcdJSONClient{c.(*etcdClient), &fasthttp.Client{MaxConnsPerHost: 1024}}, stop, err
}

func (c etcdJSONClient) conns(_ context.Context, node, n int) ([]conn, error) {
	to := etcdJSONConn{httpConn{c.http, "http://" + c.Member(node).ClientAddr()}}
	return slices.Repeat([]conn{to}, n), nil
}

type etcdJSONConn struct{ http httpConn }

func (c etcdJSONConn) put(ctx context.Context, key string, value []byte) error {
	return c.post(ctx, "/v3/kv/put", map[string]any{"key": []byte(key), "value": value})
}

func (c etcdJSONConn) read(ctx context.Context, key string) error {
	return c.post(ctx, "/v3/kv/range", map[string]any{"key": []byte(key)})
}

func (c etcdJSONConn) readLocal(ctx context.Context, key string) error {
	return c.post(ctx, "/v3/kv/range", map[string]any{"key": []byte(key), "serializable": true})
}

func (c etcdJSONConn) post(ctx context.Context, path string, request map[string]any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	return c.http.do(ctx, http.MethodPost, path, body)
}

type etcdConn struct{ client *clientv3.Client }

func (c etcdConn) put(ctx context.Context, key string, value []byte) error {
	_, err := c.client.Put(ctx, key, string(value))
	return err
}

func (c etcdConn) read(ctx context.Context, key string) error {
	return found(c.client.Get(ctx, key))
}

func (c etcdConn) readLocal(ctx context.Context, key string) error {
	return found(c.client.Get(ctx, key, clientv3.WithSerializable()))
}

var _ bulkConn = etcdConn{}

func (c etcdConn) list(ctx context.Context, prefix string) (int, error) {
	r, err := c.client.Get(ctx, prefix, clientv3.WithPrefix())
	if err != nil {
		return 0, err
	}
	return len(r.Kvs), nil
}

func (c etcdConn) get(ctx context.Context, key string) error { return c.read(ctx, key) }

func (c etcdConn) set(ctx context.Context, key string, value []byte) error {
	return c.put(ctx, key, value)
}

func (c etcdConn) commit(ctx context.Context, key string, value []byte) error {
	_, err := c.client.Txn(ctx).Then(clientv3.OpPut(key, string(value))).Commit()
	return err
}

// update implements updater.
func (c etcdConn) update(ctx context.Context, key string, fn func([]byte) []byte) error {
	_, err := concurrency.NewSTM(c.client, func(stm concurrency.STM) error {
		stm.Put(key, string(fn([]byte(stm.Get(key)))))
		return nil
	}, concurrency.WithAbortContext(ctx))
	return err
}

// watch implements watcher.
func (c etcdConn) watch(ctx context.Context, key string, changed func()) error {
	for r := range c.client.Watch(ctx, key) {
		if err := r.Err(); err != nil {
			return err
		}
		changed()
	}
	return ctx.Err()
}

func found(r *clientv3.GetResponse, err error) error {
	if err == nil && len(r.Kvs) != 1 {
		err = errors.New("etcd: key not found")
	}
	return err
}

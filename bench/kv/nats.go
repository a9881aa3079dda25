package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/servers"
)

const natsBucket = "bench"

// natsServer starts a server of a JetStream cluster with default settings, except that it syncs
// each write before it acknowledges it.
func natsServer(_ context.Context, s harness.Spec) (client, func(), error) {
	stop, err := servers.StartJetStream(s, true)
	return nil, stop, err
}

// natsClient has a pool of connections to each server.
type natsClient struct {
	members []harness.Member
	pool    *servers.Pool[natsConn]
}

// natsConn is a connection with access to the bucket. It has no linearizable reads: JetStream reads
// from the state of one server.
type natsConn struct {
	nc     *nats.Conn
	js     jetstream.JetStream
	bucket jetstream.KeyValue
}

// natsLoad creates the bucket as soon as the servers accept that.
func natsLoad(ctx context.Context, s harness.Spec) (client, func(), error) {
	c := &natsClient{members: s.Members}
	c.pool = servers.NewPool(s.Conns, c.dial)
	ctx, cancel := context.WithTimeout(ctx, harness.StartTimeout)
	defer cancel()
	nc, err := nats.Connect(s.Members[0].ClientAddr())
	if err != nil {
		return nil, nil, err
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		return nil, nil, err
	}
	for {
		try, cancel := context.WithTimeout(ctx, harness.CallTimeout)
		_, err := js.CreateOrUpdateKeyValue(try, jetstream.KeyValueConfig{
			Bucket: natsBucket, Replicas: len(s.Members), Storage: jetstream.FileStorage,
		})
		cancel()
		if err == nil {
			return c, c.close, nil
		}
		if ctx.Err() != nil {
			return nil, nil, err
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func (c *natsClient) close() { c.pool.Close(func(conn natsConn) { conn.nc.Close() }) }

func (c *natsClient) dial(ctx context.Context, node int) (natsConn, error) {
	// Connects to this server only, also after it has restarted.
	nc, err := nats.Connect(c.members[node].ClientAddr(), nats.MaxReconnects(-1),
		nats.ReconnectWait(100*time.Millisecond), nats.IgnoreDiscoveredServers())
	if err != nil {
		return natsConn{}, err
	}
	js, err := jetstream.New(nc)
	if err != nil {
		nc.Close()
		return natsConn{}, err
	}
	bucket, err := js.KeyValue(ctx, natsBucket)
	if err != nil {
		nc.Close()
		return natsConn{}, err
	}
	return natsConn{nc, js, bucket}, nil
}

func (c *natsClient) conns(ctx context.Context, node, n int) ([]conn, error) {
	pool, err := c.pool.Get(ctx, node, n)
	if err != nil {
		return nil, err
	}
	conns := make([]conn, n)
	for i := range conns {
		conns[i] = pool[i%len(pool)]
	}
	return conns, nil
}

// stream returns information about the stream that stores the bucket.
func (c *natsClient) stream(ctx context.Context, node int) (*jetstream.StreamInfo, error) {
	pool, err := c.pool.Get(ctx, node, 1)
	if err != nil {
		return nil, err
	}
	stream, err := pool[0].js.Stream(ctx, "KV_"+natsBucket)
	if err != nil {
		return nil, err
	}
	info := stream.CachedInfo() // fetched by Stream
	if info.Cluster == nil || info.Cluster.Leader == "" {
		return nil, errors.New("nats: the stream has no leader")
	}
	return info, nil
}

// Probe implements [harness.Prober].
func (c *natsClient) Probe(ctx context.Context, node int) error { return probe(ctx, c, node) }

// Leader implements [harness.Prober].
func (c *natsClient) Leader(ctx context.Context, node int) (int, error) {
	info, err := c.stream(ctx, node)
	if err != nil {
		return 0, err
	}
	return harness.IndexOf(c.members, info.Cluster.Leader)
}

// Applied returns the last sequence number of the leader minus the lag that it reports for node.
// The request goes through node, which shows that it is running.
func (c *natsClient) Applied(ctx context.Context, node int) (uint64, error) {
	info, err := c.stream(ctx, node)
	if err != nil {
		return 0, err
	}
	if info.Cluster.Leader == c.members[node].Name {
		return info.State.LastSeq, nil
	}
	for _, r := range info.Cluster.Replicas {
		if r.Name == c.members[node].Name && r.Current {
			return info.State.LastSeq - r.Lag, nil
		}
	}
	return 0, fmt.Errorf("nats: %s is not current", c.members[node].Name)
}

func (c natsConn) put(ctx context.Context, key string, value []byte) error {
	_, err := c.bucket.Put(ctx, key, value)
	return err
}

func (c natsConn) read(context.Context, string) error {
	return errors.New("nats: JetStream has no linearizable reads")
}

func (c natsConn) readLocal(ctx context.Context, key string) error {
	_, err := c.bucket.Get(ctx, key)
	return err
}

package main

import (
	"context"
	"net/http"
	"time"

	"github.com/centrifugal/centrifuge"

	"github.com/kith-go/kith/bench/harness"
)

// The history of each topic, from which centrifuge resumes a stream.
const (
	historyEvents = 100
	historyTTL    = 5 * time.Minute
)

// centrifugeBroker is a node of centrifuge. It subscribes each stream on the server's side.
type centrifugeBroker struct {
	node    *centrifuge.Node
	handler http.Handler
}

type topicKey struct{}

func startCentrifuge(ctx context.Context, s harness.Spec) (broker, error) {
	if err := awaitRedis(ctx, s); err != nil {
		return nil, err
	}

	node, err := centrifuge.New(centrifuge.Config{})
	if err != nil {
		return nil, err
	}
	shard, err := centrifuge.NewRedisShard(node, centrifuge.RedisShardConfig{Address: redisAddr(s)})
	if err != nil {
		return nil, err
	}
	redisBroker, err := centrifuge.NewRedisBroker(node, centrifuge.RedisBrokerConfig{Shards: []*centrifuge.RedisShard{shard}})
	if err != nil {
		return nil, err
	}

	node.SetBroker(redisBroker)
	node.OnConnecting(func(ctx context.Context, _ centrifuge.ConnectEvent) (centrifuge.ConnectReply, error) {
		return centrifuge.ConnectReply{
			Credentials:   &centrifuge.Credentials{},
			Subscriptions: map[string]centrifuge.SubscribeOptions{ctx.Value(topicKey{}).(string): {EnableRecovery: true}},
		}, nil
	})
	if err := node.Run(); err != nil {
		return nil, err
	}

	// A plain EventSource answers no pings.
	config := centrifuge.SSEConfig{PingPongConfig: centrifuge.PingPongConfig{PingInterval: heartbeatInterval, PongTimeout: -1}}
	return &centrifugeBroker{node: node, handler: centrifuge.NewSSEHandler(node, config)}, nil
}

func (b *centrifugeBroker) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.handler.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), topicKey{}, topicOf(r))))
}

func (b *centrifugeBroker) publish(_ context.Context, topic, data string) error {
	_, err := b.node.Publish(topic, []byte(data), centrifuge.WithHistory(historyEvents, historyTTL))
	return err
}

func (b *centrifugeBroker) close() { b.node.Shutdown(context.Background()) }

package main

import (
	"context"
	"encoding/json/v2"
	"errors"
	"log"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/kith-go/kith/bench/harness"
)

type natsQueue struct {
	harness.NoProber
	js       jetstream.JetStream
	stream   jetstream.Stream
	consumer jetstream.Consumer
}

// dialJetStream creates the stream as soon as the servers accept that, and connects to its leader.
func dialJetStream(ctx context.Context, s harness.Spec) (queue, func(), error) {
	deadline := time.Now().Add(harness.StartTimeout)
	for node := 0; ; time.Sleep(50 * time.Millisecond) {
		conn, err := nats.Connect(s.Members[node].ClientAddr())
		if err != nil {
			return nil, nil, err
		}
		q, err := openStream(ctx, conn)
		if err == nil {
			leader := q.stream.CachedInfo().Cluster.Leader
			if leader == s.Members[node].Name {
				return q, conn.Close, nil
			}
			node, err = harness.IndexOf(s.Members, leader)
		}

		if conn.Close(); err != nil && time.Now().After(deadline) {
			return nil, nil, err
		}
		node = max(node, 0)
	}
}

func openStream(ctx context.Context, conn *nats.Conn) (q natsQueue, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if q.js, err = jetstream.New(conn); err != nil {
		return q, err
	}
	q.stream, err = q.js.CreateOrUpdateStream(ctx, jetstream.StreamConfig{
		Name:      queueName,
		Retention: jetstream.WorkQueuePolicy,
		Storage:   jetstream.FileStorage,
		Replicas:  harness.ClusterSize,
	})
	if err != nil {
		return q, err
	}
	q.consumer, err = q.stream.CreateOrUpdateConsumer(ctx, jetstream.ConsumerConfig{Durable: "workers", MaxAckPending: 10_000})
	return q, err
}

// Probe implements [harness.Prober].
func (q natsQueue) Probe(ctx context.Context, _ int) error {
	_, err := q.consumer.Info(ctx)
	return err
}

func (q natsQueue) add(ctx context.Context, a args) error {
	data, err := json.Marshal(a)
	if err == nil {
		_, err = q.js.Publish(ctx, queueName, data)
	}
	return err
}

func (q natsQueue) work(_ context.Context, slots int, fn func(args)) (func() error, error) {
	messages := make(chan jetstream.Msg)
	consuming, err := q.consumer.Consume(func(m jetstream.Msg) { messages <- m })
	if err != nil {
		return nil, err
	}

	var workers sync.WaitGroup
	for range slots {
		workers.Go(func() {
			for m := range messages {
				var a args
				err := json.Unmarshal(m.Data(), &a)
				fn(a)
				if err := errors.Join(err, m.Ack()); err != nil {
					log.Fatal(err)
				}
			}
		})
	}
	return func() error {
		closed := consuming.Closed()
		consuming.Drain()
		<-closed
		close(messages)
		workers.Wait()
		return nil
	}, nil
}

func (q natsQueue) isEmpty(ctx context.Context) (bool, error) {
	info, err := q.stream.Info(ctx)
	return err == nil && info.State.Msgs == 0, err
}

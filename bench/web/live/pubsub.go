package main

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/internal/base/wakeup"
)

const (
	// queueLength is the number of events that may wait for one stream.
	queueLength = 64
	// poolSize gives each publisher of a replica its own connection.
	poolSize          = 32
	heartbeatInterval = 15 * time.Second
)

// pubsubBroker is a plain handler on Redis's pub/sub. A replica has one subscribing connection.
type pubsubBroker struct {
	client       *redis.Client
	subscription *redis.PubSub
	receiving    sync.WaitGroup

	mu     sync.Mutex
	topics map[string]*pubsubTopic // they stay subscribed after their last stream
}

type pubsubTopic struct {
	subscribed chan struct{} // closed when Redis has confirmed that
	queues     map[chan string]struct{}
}

// awaitRedis waits until Redis accepts connections.
func awaitRedis(ctx context.Context, s harness.Spec) error {
	for {
		conn, err := net.Dial("tcp", redisAddr(s))
		if err == nil {
			return conn.Close()
		}
		if !wakeup.Sleep(ctx, harness.PollInterval) {
			return err
		}
	}
}

func startPubsub(ctx context.Context, s harness.Spec) (broker, error) {
	if err := awaitRedis(ctx, s); err != nil {
		return nil, err
	}

	client := redis.NewClient(&redis.Options{Addr: redisAddr(s), PoolSize: poolSize})
	b := &pubsubBroker{client: client, subscription: client.Subscribe(ctx), topics: make(map[string]*pubsubTopic)}
	b.receiving.Go(func() { b.receive(ctx) })
	return b, nil
}

// receive passes Redis's messages to the queues until the connection fails.
func (b *pubsubBroker) receive(ctx context.Context) {
	for {
		received, err := b.subscription.Receive(ctx)
		if err != nil {
			return // later events count as lost
		}

		b.mu.Lock()
		switch m := received.(type) {
		case *redis.Subscription:
			close(b.topics[m.Channel].subscribed)
		case *redis.Message:
			frame := "data: " + m.Payload + "\n\n"
			for queue := range b.topics[m.Channel].queues {
				select {
				case queue <- frame:
				default:
				}
			}
		}
		b.mu.Unlock()
	}
}

// join adds a queue to a topic, and waits until the replica has subscribed to it.
func (b *pubsubBroker) join(ctx context.Context, name string, queue chan string) error {
	b.mu.Lock()
	topic, known := b.topics[name]
	if !known {
		topic = &pubsubTopic{subscribed: make(chan struct{}), queues: make(map[chan string]struct{})}
		b.topics[name] = topic
	}
	topic.queues[queue] = struct{}{}
	b.mu.Unlock()

	if !known {
		if err := b.subscription.Subscribe(ctx, name); err != nil {
			return err
		}
	}
	select {
	case <-topic.subscribed:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (b *pubsubBroker) leave(name string, queue chan string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.topics[name].queues, queue)
}

func (b *pubsubBroker) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	topic, queue := topicOf(r), make(chan string, queueLength)
	defer b.leave(topic, queue)
	if err := b.join(r.Context(), topic, queue); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}

	heartbeat := time.NewTicker(heartbeatInterval)
	defer heartbeat.Stop()
	w.Header().Set("Content-Type", "text/event-stream")
	for frame := "data: ready\n\n"; ; {
		if _, err := io.WriteString(w, frame); err != nil {
			return
		}
		w.(http.Flusher).Flush()

		select {
		case frame = <-queue:
		case <-heartbeat.C:
			frame = ":\n\n"
		case <-r.Context().Done():
			return
		}
	}
}

func (b *pubsubBroker) publish(ctx context.Context, topic, data string) error {
	return b.client.Publish(ctx, topic, data).Err()
}

func (b *pubsubBroker) close() {
	b.subscription.Close()
	b.receiving.Wait()
	b.client.Close()
}

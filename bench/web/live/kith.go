package main

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"os"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/servers"
	"github.com/kith-go/kith/live"
)

// kithBroker is a voter with a hub.
type kithBroker struct {
	node *servers.KithNode
	hub  *live.Hub
}

func startKith(ctx context.Context, s harness.Spec) (broker, error) {
	node, err := servers.StartKith(ctx, s, slog.New(slog.NewTextHandler(os.Stderr, nil)))
	if err != nil {
		return nil, err
	}

	hub, err := live.New(node.Node, "bench")
	if err == nil {
		err = node.Ready(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, node.Close())
	}
	return &kithBroker{node: node, hub: hub}, nil
}

func (b *kithBroker) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.hub.Serve(w, r, live.Stream{Topics: []string{topicOf(r)}})
}

func (b *kithBroker) publish(ctx context.Context, topic, data string) error {
	return b.hub.Publish(ctx, live.Event{Topics: []string{topic}, Data: data})
}

func (b *kithBroker) close() { b.node.Close() }

package main

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

// The operations whose clients are sockets of libzmq.
const (
	socketRequests     = "DEALER requests"
	socketPublications = "SUB publications 1 to 8"
)

// The systems that are kith with other clients than plain ones.
const (
	// binarySystem has binary heads, in the same envelopes.
	binarySystem = "binary"
	// bareSystem has binary heads without an envelope, and so half as many frames.
	bareSystem = "bare-binary"
)

// socketKinds has the server and the load generator of each system, by operation.
var socketKinds = map[string]map[string][]string{
	socketRequests: {
		"kith":       {"kith", "libzmq-plain-load"},
		binarySystem: {"kith", "libzmq-binary-load"},
		bareSystem:   {"kith", "libzmq-bare-binary-load"},
	},
	socketPublications: {
		"kith":       {"libzmq-subscribers", "kith-publisher"},
		binarySystem: {"libzmq-binary-subscribers", "kith-publisher"},
		"libzmq":     {"libzmq-subscribers", "libzmq-publisher"},
	},
}

// socketGrid returns the cases with sockets, if the system binary is selected.
func socketGrid(o *options) []caseGroup {
	if !slices.Contains(o.Systems, binarySystem) {
		return nil
	}
	return []caseGroup{
		{socketRequests, plain, []int{1, 64}},
		{socketPublications, plain, []int{1}},
		{socketRequests, encrypted, []int{1, 64}},
		{socketPublications, encrypted, []int{1}},
	}
}

// socketPublisher publishes to sockets, which get no confirmation of their subscriptions. So it sends
// empty messages until the measurement begins, and each socket waits for one of them.
type socketPublisher struct {
	service
	publish     func(body []byte) error
	stopProbing func()
}

func newSocketPublisher(ctx context.Context, at address, publish func(body []byte) error) *socketPublisher {
	ctx, cancel := context.WithCancel(ctx)
	var probing sync.WaitGroup
	probing.Go(func() {
		for ctx.Err() == nil && publish(nil) == nil {
			time.Sleep(10 * time.Millisecond)
		}
	})
	return &socketPublisher{service{address: at}, publish, func() { cancel(); probing.Wait() }}
}

// Probe succeeds: the subscribers have checked their connections.
func (*socketPublisher) Probe(context.Context, int) error { return nil }

func (p *socketPublisher) publisher(size int) func() error {
	p.stopProbing()
	body := make([]byte, size)
	return func() error { return p.publish(body) }
}

// kithPublisher starts a node without peers that publishes to sockets.
func kithPublisher(ctx context.Context, s harness.Spec) (process, func(), error) {
	n, err := newKithNode("alpha", s)
	if err != nil {
		return nil, nil, err
	}
	p := newSocketPublisher(ctx, n.addresses()[0], func(body []byte) error {
		_, err := n.Publish(ctx, topic, body)
		return err
	})
	return p, func() { p.stopProbing(); n.close() }, nil
}

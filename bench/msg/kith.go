package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"strings"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/zmtp"
)

// Kinds that begin with zmq use the engine over libzmq.
var kithKinds = kinds{
	"kith":             kithServer,
	"kith-load":        kithLoad,
	"kith-subscribers": kithSubscribers,
	"kith-peers":       kithPeers,
	"kith-publisher":   kithPublisher,
	"zmq":              kithServer,
	"zmq-load":         kithLoad,
	"zmq-subscribers":  kithSubscribers,
}

// Subjects and topic of the messages.
const (
	echoSubject = "echo"
	hangSubject = "hang"
	topic       = "bench"
)

// clientName is the name of the keys that sockets of libzmq use.
const clientName = "bench"

// kithNode is the messaging part of a kith node with default settings.
type kithNode struct {
	harness.NoProber
	name   string
	engine transport.Engine
	*transport.Messenger
}

func newKithNode(name string, s harness.Spec) (*kithNode, error) {
	creds, err := secretsOf(s)
	if err != nil {
		return nil, err
	}
	cfg := zmtp.Config{Endpoint: "tcp://127.0.0.1:*", Key: creds.key, Clients: []string{clientName}, Heartbeat: heartbeat}
	e := transport.Engine(zmtp.New(cfg))
	if strings.HasPrefix(s.Kind, "zmq") {
		e = newZMQEngine(cfg)
	}
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	m, err := transport.New(transport.Config{Name: name, Engine: e, Log: log})
	if err != nil {
		return nil, err
	}
	return &kithNode{name: name, engine: e, Messenger: m}, nil
}

func (n *kithNode) addresses() []address {
	endpoint := n.engine.(interface{ Endpoint() string }).Endpoint()
	port, err := strconv.Atoi(endpoint[strings.LastIndexByte(endpoint, ':')+1:])
	if err != nil {
		return nil // engines return only valid endpoints
	}
	return []address{{n.name, port}}
}

// connect makes the others peers of this node.
func (n *kithNode) connect(ctx context.Context, others []address) error {
	var list []transport.Address
	for _, p := range others {
		if p.Name != acksName {
			list = append(list, transport.Address{Name: p.Name, Endpoint: fmt.Sprintf("tcp://127.0.0.1:%d", p.Port)})
		}
	}
	n.SetPeers(list)
	for _, p := range n.Peers() {
		if err := p.Await(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (n *kithNode) close() { n.Messenger.Close() }

// kithServer starts a node that replies to requests.
func kithServer(_ context.Context, s harness.Spec) (process, func(), error) {
	n, err := newKithNode("bravo", s)
	if err != nil {
		return nil, nil, err
	}
	err = errors.Join(
		n.Handle(echoSubject, func(_ context.Context, request transport.Message) (transport.Message, error) {
			return transport.Message{Body: request.Body}, nil
		}),
		n.Handle(hangSubject, func(ctx context.Context, _ transport.Message) (transport.Message, error) {
			<-ctx.Done()
			return transport.Message{}, ctx.Err()
		}))
	return n, n.close, err
}

// kithRequester is a node that sends requests.
type kithRequester struct{ *kithNode }

func kithLoad(_ context.Context, s harness.Spec) (process, func(), error) {
	n, err := newKithNode("alpha", s)
	if err != nil {
		return nil, nil, err
	}
	return kithRequester{n}, n.close, nil
}

// Probe sends a request to each peer.
func (a kithRequester) Probe(ctx context.Context, _ int) error {
	for _, p := range a.Peers() {
		if _, err := p.Request(ctx, "kith.ping", nil); err != nil {
			return err
		}
	}
	return nil
}

func (a kithRequester) caller(size int) (func(context.Context) error, func(), error) {
	body := make([]byte, size)
	return func(ctx context.Context) error {
		reply, err := a.Request(ctx, "bravo", echoSubject, body)
		if err != nil {
			return err
		}
		return checkEcho(len(reply.Body), size)
	}, func() {}, nil
}

func (a kithRequester) requestHang(ctx context.Context) error {
	_, err := a.Request(ctx, "bravo", hangSubject, nil)
	return err
}

func (a kithRequester) requestNow(ctx context.Context) error {
	_, err := a.Request(ctx, "bravo", echoSubject, nil, transport.FailFast())
	return err
}

func (a kithRequester) publisher(size int) func() error {
	body := make([]byte, size)
	return func() error {
		reached, err := a.Publish(context.Background(), topic, body)
		if err == nil && reached != subscribers {
			err = fmt.Errorf("kith: reached %d subscribers", reached)
		}
		return err
	}
}

// kithNodes is a process with several nodes.
type kithNodes struct {
	harness.NoProber
	nodes []*kithNode
}

func newKithNodes(n int, s harness.Spec) (*kithNodes, error) {
	c := new(kithNodes)
	for i := range n {
		node, err := newKithNode(fmt.Sprintf("peer-%d", i), s)
		if err != nil {
			c.close()
			return nil, err
		}
		c.nodes = append(c.nodes, node)
	}
	return c, nil
}

func (c *kithNodes) close() {
	for _, n := range c.nodes {
		n.close()
	}
}

func (c *kithNodes) addresses() (all []address) {
	for _, n := range c.nodes {
		all = append(all, n.addresses()...)
	}
	return all
}

func (c *kithNodes) connect(ctx context.Context, others []address) error {
	for _, n := range c.nodes {
		if err := n.connect(ctx, others); err != nil {
			return err
		}
	}
	return nil
}

// kithPeers starts s.Conns nodes.
func kithPeers(_ context.Context, s harness.Spec) (process, func(), error) {
	c, err := newKithNodes(s.Conns, s)
	if err != nil {
		return nil, nil, err
	}
	return c, c.close, nil
}

// kithSubscriberNodes is a process whose nodes subscribe to the topic.
type kithSubscriberNodes struct {
	*kithNodes
	*acks
	subscriptions []*transport.Subscription
}

func kithSubscribers(ctx context.Context, s harness.Spec) (process, func(), error) {
	c, err := newKithNodes(subscribers, s)
	if err != nil {
		return nil, nil, err
	}
	a, err := newAcks()
	if err != nil {
		return nil, c.close, err
	}
	all := &kithSubscriberNodes{kithNodes: c, acks: a}
	for i, n := range c.nodes {
		sub, err := n.Subscribe(topic)
		if err != nil {
			return nil, c.close, err
		}
		all.subscriptions = append(all.subscriptions, sub)
		go func() { // ends when the node is closed
			for _, err := range sub.All(ctx) {
				a.received(i, err)
			}
		}()
	}
	return all, func() { a.close(); c.close() }, nil
}

func (a *kithSubscriberNodes) addresses() []address {
	return append(a.acks.addresses(), a.kithNodes.addresses()...)
}

// connect returns when the publisher knows all subscriptions.
func (a *kithSubscriberNodes) connect(ctx context.Context, others []address) error {
	if err := a.kithNodes.connect(ctx, others); err != nil {
		return err
	}
	for _, sub := range a.subscriptions {
		if err := sub.Ready(ctx); err != nil {
			return err
		}
	}
	return nil
}

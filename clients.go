package kith

import (
	"context"

	"github.com/kith-go/kith/internal/node/clientlist"
	"github.com/kith-go/kith/internal/node/raftnode"
	"github.com/kith-go/kith/transport"
)

// followClients keeps list up to date until the node stops. A node without a key or a message port
// needs no list.
func (n *Node) followClients(list *clientlist.List) {
	if !n.endpoint.Key.IsZero() && !n.cfg.Messages.Off && n.awaitStarted(n.running) == nil {
		list.Run(raftnode.Background(n.running), n.kv)
	}
}

// reportClients returns the handler of clientlist.Subject.
func (n *Node) reportClients(list *clientlist.List) transport.Handler {
	return func(ctx context.Context, request transport.Message) (transport.Message, error) {
		if request.Peer == "" { // clients must not learn of each other
			return transport.Message{}, transport.ErrNoHandler
		}
		if err := n.awaitStarted(ctx); err != nil {
			return transport.Message{}, err
		}

		var report clientlist.Report
		if key := n.endpoint.Key; !key.IsZero() {
			report = clientlist.Report{
				ServerKey:   key.CurveServer().Public,
				Settings:    n.messages.Configured(),
				Added:       list.Keys(),
				Connections: n.messages.ClientConnections(),
			}
		}
		return jsonMessage(report)
	}
}

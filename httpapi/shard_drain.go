package httpapi

import (
	"net/http"

	"github.com/kith-go/kith/client"
)

// drainedNodes serves /drained.
func (h *Handler) drainedNodes(w http.ResponseWriter, r *http.Request) error {
	_, node, err := h.readShards(r, parse(r, "timeout", "stale"))
	if err != nil {
		return err
	}
	return replyDrained(w, node)
}

// drainNode serves /drained/{name}.
func (h *Handler) drainNode(w http.ResponseWriter, r *http.Request) error {
	ctx, err := parse(r, "timeout").context(r)
	if err != nil {
		return err
	}
	node, err := h.shardNode()
	if err != nil {
		return err
	}

	change := node.DrainShards
	if r.Method == http.MethodDelete {
		change = node.UndrainShards
	}
	if err := change(ctx, keyOf(r)); err != nil {
		return err
	}
	return replyDrained(w, node)
}

func replyDrained(w http.ResponseWriter, node shardNode) error {
	nodes, err := node.DrainedNodes()
	if err != nil {
		return err
	}
	return reply(w, client.DrainedNodes{Nodes: orEmpty(nodes)})
}

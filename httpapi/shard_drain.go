package httpapi

import (
	"net/http"

	"github.com/kith-go/kith/client"
)

// drainedNodes serves /drained.
func (h *Handler) drainedNodes(w http.ResponseWriter, r *http.Request) error {
	_, err := h.readShards(r, parse(r, "timeout", "stale"))
	if err != nil {
		return err
	}
	return h.replyDrained(w)
}

// drainNode serves /drained/{name}.
func (h *Handler) drainNode(w http.ResponseWriter, r *http.Request) error {
	ctx, err := parse(r, "timeout").context(r)
	if err != nil {
		return err
	}

	change := h.node.DrainShards
	if r.Method == http.MethodDelete {
		change = h.node.UndrainShards
	}
	if err := change(ctx, keyOf(r)); err != nil {
		return err
	}
	return h.replyDrained(w)
}

func (h *Handler) replyDrained(w http.ResponseWriter) error {
	nodes, err := h.node.DrainedNodes()
	if err != nil {
		return err
	}
	return reply(w, client.DrainedNodes{Nodes: orEmpty(nodes)})
}

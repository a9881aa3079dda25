package httpapi

import (
	"net/http"

	"github.com/kith-go/kith/client"
)

// drains serves /drains.
func (h *Handler) drains(w http.ResponseWriter, r *http.Request) error {
	if _, err := h.readShards(r, parse(r, "timeout", "stale")); err != nil {
		return err
	}
	return h.replyDrains(w)
}

// drain serves /drains/{name}.
func (h *Handler) drain(w http.ResponseWriter, r *http.Request) error {
	ctx, err := parse(r, "timeout").context(r)
	if err != nil {
		return err
	}

	change := h.node.Drain
	if r.Method == http.MethodDelete {
		change = h.node.Undrain
	}
	if err := change(ctx, keyOf(r)); err != nil {
		return err
	}
	return h.replyDrains(w)
}

func (h *Handler) replyDrains(w http.ResponseWriter) error {
	all, err := h.node.Drains()
	if err != nil {
		return err
	}
	return reply(w, client.Drains{Drains: orEmpty(all)})
}

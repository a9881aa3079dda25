package httpapi

import (
	"errors"
	"net/http"

	"github.com/kith-go/kith/internal/node/clientlist"
	"github.com/kith-go/kith/kithtype"
)

func (h *Handler) clientAdmin() clientlist.Admin {
	return clientlist.Admin{Node: h.node, Self: h.node.Status().Name}
}

// messageClients serves /clients.
func (h *Handler) messageClients(w http.ResponseWriter, r *http.Request) error {
	ctx, err := parse(r, "timeout").context(r)
	if err != nil {
		return err
	}

	list, err := h.clientAdmin().List(ctx)
	if err != nil {
		return err
	}
	return reply(w, list)
}

// editMessageClient serves /clients/{name}.
func (h *Handler) editMessageClient(w http.ResponseWriter, r *http.Request) error {
	accepted := []string{"timeout"}
	if r.Method == http.MethodPut {
		accepted = append(accepted, "key")
	}
	p := parse(r, accepted...)
	ctx, err := p.context(r)
	if err != nil {
		return err
	}

	var list kithtype.MessageClients
	if r.Method == http.MethodPut {
		list, err = h.clientAdmin().Add(ctx, keyOf(r), p.text("key"))
	} else {
		list, err = h.clientAdmin().Remove(ctx, keyOf(r))
	}

	switch {
	case errors.Is(err, clientlist.ErrTaken):
		return &statusError{http.StatusConflict, err}
	case errors.Is(err, clientlist.ErrNotListed):
		return &statusError{http.StatusNotFound, err}
	case err != nil:
		return err
	}
	return reply(w, list)
}

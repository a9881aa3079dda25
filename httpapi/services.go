package httpapi

import (
	"context"
	"iter"
	"net/http"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/api/registration"
	"github.com/kith-go/kith/internal/node/services"
	"github.com/kith-go/kith/service"
)

func (h *Handler) serviceReader() services.Reader { return services.Reader{Replica: h.node.Sys()} }

// serviceName returns the name of the service that r is about.
func serviceName(r *http.Request) (string, error) {
	name := keyOf(r)
	if err := registration.CheckName(name); err != nil {
		return "", invalid("%w", err)
	}
	return name, nil
}

// services serves /services.
func (h *Handler) services(w http.ResponseWriter, r *http.Request) error {
	p := parse(r, "stale", "timeout")
	stale := p.flag("stale")
	ctx, err := p.context(r)
	if err != nil {
		return err
	}

	views, err := h.serviceReader().List(ctx, stale)
	if err != nil {
		return err
	}
	return reply(w, client.Services{Services: views})
}

// service serves /services/{name}.
func (h *Handler) service(w http.ResponseWriter, r *http.Request) error {
	name, err := serviceName(r)
	if err != nil {
		return err
	}
	if r.Method == http.MethodGet && wantsEvents(r) {
		return h.streamService(w, r, name)
	}

	p := parse(r, "stale", "timeout")
	stale := p.flag("stale")
	ctx, err := p.context(r)
	if err != nil {
		return err
	}

	view, err := h.serviceReader().Get(ctx, name, stale)
	if err != nil {
		return err
	}
	return reply(w, view)
}

// streamService sends a service, and again after each change. The notices of the stream say when
// the agent is stale.
func (h *Handler) streamService(w http.ResponseWriter, r *http.Request, name string) error {
	if p := parse(r); p.err != nil {
		return p.err
	}

	var last service.View
	return serveStream(h, w, r, func(s *eventStream, view service.View) error {
		if view.Equal(last) {
			return nil
		}
		last = view
		return s.send(httpwire.EventView, view)
	}, func(ctx context.Context) iter.Seq2[service.View, error] {
		return h.serviceReader().Watch(ctx, name, nil)
	})
}

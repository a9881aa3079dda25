package httpapi

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"slices"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/node/services"
	"github.com/kith-go/kith/internal/phrase"
	"github.com/kith-go/kith/internal/registration"
	"github.com/kith-go/kith/service"
)

// A proxy may have these paths of the API: earlier releases allowed that.
const (
	servicesPath  = "/services"
	discoveryPath = "/prometheus-sd"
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
		return s.send("", httpwire.EventView, view)
	}, func(ctx context.Context) iter.Seq2[service.View, error] {
		return h.serviceReader().Watch(ctx, name, nil)
	})
}

// serviceFindings warns about services with instances that have withdrawn, as far as this node
// knows. Those of clients are in the status of no node.
func (h *Handler) serviceFindings(ctx context.Context) (findings []Finding) {
	views, _ := h.serviceReader().List(ctx, true) // other findings say why there is no state
	for _, view := range views {
		withdrawn := slices.DeleteFunc(view.Withdrawn, func(i service.Instance) bool { return i.Address == "" })
		if len(withdrawn) == 0 {
			continue
		}

		const format = "%s has %s, of which %d withdrew, such as %s: %s; `kith services %[1]s` lists them"
		all := phrase.Count(len(view.Instances)+len(withdrawn), "instance")
		findings = append(findings, Finding{
			Level: LevelWarning,
			About: "services",
			Text:  fmt.Sprintf(format, view.Name, all, len(withdrawn), withdrawn[0].Address, withdrawn[0].Reason),
		})
	}
	return findings
}

package httpapi

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/service"
)

// targetGroup is an element of a reply in Prometheus's HTTP service discovery.
type targetGroup struct {
	Targets []string          `json:"targets"`
	Labels  map[string]string `json:"labels"`
}

// prometheusTargets serves /prometheus-sd and /prometheus-sd/{name}. It never reads a stale copy:
// after an error Prometheus keeps its targets, whereas a stale list would replace them.
func (h *Handler) prometheusTargets(w http.ResponseWriter, r *http.Request) error {
	p := parse(r, "withdrawn", "timeout")
	withdrawn := p.flag("withdrawn")
	ctx, err := p.context(r)
	if err != nil {
		return err
	}

	views, err := h.settledServices(ctx, r)
	if err != nil {
		return err
	}

	groups := []targetGroup{}
	for _, view := range views {
		for _, instance := range view.Instances {
			groups = append(groups, newTargetGroup(view.Name, instance))
		}
		for _, instance := range view.Withdrawn {
			if withdrawn && instance.Address != "" {
				groups = append(groups, newTargetGroup(view.Name, instance))
			}
		}
	}
	return reply(w, groups)
}

// settleTime is ample for the writes with which a node registers an instance again.
const settleTime = 500 * time.Millisecond

// settledServices is requestedServices for a reader that keeps the result for long. An instance
// that has lost its session is missing until it has registered again, and after an outage that can
// be all of them. So a read that finds no instance is repeated.
func (h *Handler) settledServices(ctx context.Context, r *http.Request) ([]service.View, error) {
	views, err := h.requestedServices(ctx, r)
	found := slices.ContainsFunc(views, func(v service.View) bool { return len(v.Instances) > 0 })
	if err != nil || found {
		return views, err
	}

	deadline, _ := ctx.Deadline()
	wakeup.Sleep(ctx, min(settleTime, time.Until(deadline)/2))
	return h.requestedServices(ctx, r)
}

// requestedServices returns the service that r names, or all if it names none.
func (h *Handler) requestedServices(ctx context.Context, r *http.Request) ([]service.View, error) {
	if keyOf(r) == "" {
		return h.serviceReader().List(ctx, false)
	}

	name, err := serviceName(r)
	if err != nil {
		return nil, err
	}
	view, err := h.serviceReader().Get(ctx, name, false)
	return []service.View{view}, err
}

// newTargetGroup returns the target of an instance. Prometheus drops labels that begin with
// "__meta_" after relabeling, so no instance can replace "job" or "__address__".
func newTargetGroup(name string, instance service.Instance) targetGroup {
	labels := map[string]string{
		"__meta_kith_service":   name,
		"__meta_kith_node":      instance.Node,
		"__meta_kith_withdrawn": strconv.FormatBool(instance.Reason != ""),
	}
	for label, value := range instance.Labels {
		labels["__meta_kith_label_"+label] = value
	}
	return targetGroup{Targets: []string{instance.Address}, Labels: labels}
}

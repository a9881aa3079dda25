// Package services implements the parts of package service that need a node: it reads the instances
// from the replicated state, and owns the node's registrations.
package services

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/api/registration"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/draining"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/service"
)

// Reader reads services from a node's copy of the state. It is safe for concurrent use.
type Reader struct{ Replica replica.Replica }

// Get returns a service. Unless stale is set, it blocks until a majority has confirmed the state.
func (r Reader) Get(ctx context.Context, name string, stale bool) (service.View, error) {
	if err := replica.Await(ctx, r.Replica, stale); err != nil {
		return service.View{}, err
	}

	g, err := r.read(name)
	if err != nil {
		return service.View{}, err
	}
	return g.view(stale, new(records)), nil
}

// List returns all services, sorted by name. It blocks as Get does.
func (r Reader) List(ctx context.Context, stale bool) ([]service.View, error) {
	if err := replica.Await(ctx, r.Replica, stale); err != nil {
		return nil, err
	}

	var groups []snapshot
	err := r.Replica.View(func(m *state.Machine) {
		for q := range m.Queues(statepb.QueueName_GROUP, registration.Prefix, "") {
			groups = append(groups, newSnapshot(m, strings.TrimPrefix(q.Name, registration.Prefix), q))
		}
	})
	if err != nil {
		return nil, err
	}

	views := []service.View{}
	for _, g := range groups {
		if registration.CheckName(g.name) == nil {
			views = append(views, g.view(stale, new(records)))
		}
	}
	return views, nil
}

// viewPause returns how long a watch collects changes after it has built a view of n instances.
// Building a view takes time proportional to n, so a burst of changes uses the same share of a
// processor in a service of any size.
func viewPause(n int) time.Duration {
	const small, perInstance, longest = 16, 250 * time.Microsecond, 250 * time.Millisecond
	return min(time.Duration(max(0, n-small))*perInstance, longest)
}

// Watch yields a service as Get returns it. It yields again after each change, and after each value
// received from staleness, which may be nil. That value becomes View.Stale. An error ends the sequence;
// if ctx ends, the error is the cause of ctx.
func (r Reader) Watch(ctx context.Context, name string, staleness <-chan bool) iter.Seq2[service.View, error] {
	return func(yield func(service.View, error) bool) {
		changed, cancel := replica.SubscribeName(r.Replica, registration.Prefix+name)
		defer cancel()

		drains, cancel := r.Replica.Subscribe(draining.ReportPrefix)
		defer cancel()

		var known records
		var nextView time.Time
		view, err := r.Get(ctx, name, false)
		for stale := false; yield(view, err) && err == nil; {
			select {
			case <-changed:
				if pause := time.Until(nextView); pause > 0 && !wakeup.Sleep(ctx, pause) {
					err = context.Cause(ctx)
				}
			case <-drains:
			case stale = <-staleness:
			case <-ctx.Done():
				err = context.Cause(ctx)
			case <-r.Replica.Context().Done():
				err = context.Cause(r.Replica.Context())
			}

			if g, err := r.read(name); err == nil {
				view, nextView = g.view(stale, &known), time.Now().Add(viewPause(len(g.members)))
			} else {
				view.Stale = true // the node has no state until it has returned as a new member
			}
		}
	}
}

func (r Reader) read(name string) (g snapshot, err error) {
	err = r.Replica.View(func(m *state.Machine) {
		q, _ := m.Queue(statepb.QueueName_GROUP, registration.Prefix+name)
		g = newSnapshot(m, name, q)
	})
	return g, err
}

// snapshot is a copy of the group of a service, so that decoding does not hold up the state machine.
type snapshot struct {
	name     string
	revision uint64
	members  []queue.Info    // in the order in which they joined
	avoided  map[string]bool // the draining nodes that take no work; nil while no node drains
}

func newSnapshot(m *state.Machine, name string, q state.Queue) snapshot {
	g := snapshot{name: name, revision: m.Revision(), members: make([]queue.Info, 0, len(q.Slots))}
	for _, slot := range q.Slots {
		g.members = append(g.members, queue.Describe(m, slot))
	}

	for d := range draining.Reports(m) {
		if g.avoided == nil {
			g.avoided = make(map[string]bool)
		}
		g.avoided[d.Node] = !d.Shared
	}
	return g
}

// withdrawDraining withdraws the instances on draining nodes into the fallback, if another instance serves.
func (g snapshot) withdrawDraining(byAddress map[string]service.Instance, fallback map[string]bool) {
	replaced := false
	for _, instance := range byAddress {
		replaced = replaced || instance.Reason == "" && !g.avoided[instance.Node]
	}

	for address, instance := range byAddress {
		if replaced && instance.Reason == "" && g.avoided[instance.Node] {
			instance.Reason, instance.Since = "its node drains", time.Time{}
			byAddress[address], fallback[address] = instance, true
		}
	}
}

// records caches decoded members, keyed by their encoded data, so that a watch decodes only what has
// changed.
type records map[string]registration.Record

func (r records) decode(data []byte) (registration.Record, error) {
	if record, ok := r[string(data)]; ok {
		return record, nil
	}
	return registration.Decode(data)
}

// view decodes the members. Several members can have the same address, for example until the session of
// a former process has expired. Then view uses the latest member that is not withdrawn, or else the
// latest member. view replaces known with the records of g.
func (g snapshot) view(stale bool, known *records) service.View {
	view := service.View{
		Name:      g.name,
		Instances: make([]service.Instance, 0, len(g.members)),
		Withdrawn: []service.Instance{},
		Revision:  g.revision,
		Stale:     stale,
	}

	former := *known
	*known = make(records, len(g.members))

	byAddress, fallback := make(map[string]service.Instance, len(g.members)), make(map[string]bool)
	for _, member := range g.members {
		record, err := former.decode(member.Data)
		if err != nil {
			reason := fmt.Sprintf("the member %.60q is not a registration: %v", member.Name, err)
			view.Withdrawn = append(view.Withdrawn, service.Instance{Node: member.Node, Reason: reason})
			continue
		}

		(*known)[string(member.Data)] = record
		if earlier, ok := byAddress[record.Address]; !ok || earlier.Reason != "" || record.Withdrawn == "" {
			if record.Withdrawn != "" {
				fallback[record.Address] = record.Fallback
			}
			byAddress[record.Address] = service.Instance{
				Address: record.Address,
				Labels:  record.Labels,
				Node:    member.Node,
				Reason:  record.Withdrawn,
				Since:   record.Since,
			}
		}
	}

	if g.avoided != nil {
		g.withdrawDraining(byAddress, fallback)
	}
	for _, instance := range byAddress {
		if instance.Reason == "" {
			view.Instances = append(view.Instances, instance)
		} else {
			view.Withdrawn = append(view.Withdrawn, instance)
		}
	}

	order := func(a, b service.Instance) int { return cmp.Compare(a.Address, b.Address) }
	slices.SortFunc(view.Instances, order)
	slices.SortStableFunc(view.Withdrawn, order)
	for _, instance := range view.Withdrawn {
		if fallback[instance.Address] {
			view.Fallback = append(view.Fallback, instance)
		}
	}
	return view
}

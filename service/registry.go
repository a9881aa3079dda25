package service

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/kith-go/kith/internal/api/registration"
	"github.com/kith-go/kith/internal/base/outcome"
)

// Errors of this package. Calls also return the errors that package kith defines for all calls to the
// cluster.
var (
	// ErrInvalid is returned for a malformed name, address or label, and for a negative duration.
	ErrInvalid = outcome.ErrInvalid
	// ErrWithdrawn is returned by [Registration.Err] while the health function fails.
	ErrWithdrawn = errors.New("withdrawn")
	// ErrMaintenance is for Config.Health to return. The instance withdraws at once, and is not in
	// [View.Fallback].
	ErrMaintenance = errors.New("maintenance")
	// ErrNotRegistered is returned by [Registration.Err] while the cluster may not list the
	// instance, and after Close.
	ErrNotRegistered = errors.New("not registered")
)

// Registry registers and finds the services of a cluster. It is safe for concurrent use.
//
// The name of a service has 1 to 128 letters, digits, ".", "_" or "-", and begins with a letter or
// a digit. A service exists while it has instances.
type Registry struct {
	backend Backend
	stale   bool
}

// NewRegistry returns the registry of a node or a client. Applications call Node.Services or
// Client.Services.
func NewRegistry(backend Backend) *Registry { return &Registry{backend: backend} }

// Stale returns the same registry, whose Get and List read the copy of the node or agent without
// asking the cluster. They then work without a majority, and always set [View.Stale].
func (r *Registry) Stale() *Registry { return &Registry{backend: r.backend, stale: true} }

// Get returns the instances of a service; an unknown service has none. It blocks until a majority
// has confirmed them, or until ctx or the node ends.
func (r *Registry) Get(ctx context.Context, name string) (View, error) {
	const op = "get service"
	if err := registration.CheckName(name); err != nil {
		return View{}, invalid(op, name, err)
	}

	view, err := r.backend.Get(ctx, name, r.stale)
	return view, outcome.With(op, name, err, outcome.NotDone)
}

// List returns all services, sorted by name. It blocks as Get does.
func (r *Registry) List(ctx context.Context) ([]View, error) {
	views, err := r.backend.List(ctx, r.stale)
	return views, outcome.With("list services", "", err, outcome.NotDone)
}

// Watch yields the current instances of a service, and a new view after each change. A slow reader
// may miss views, but not the last one. Watch blocks as Get does before the first view, and ends when
// ctx ends. With more than 16 instances, changes in quick succession share a view. That delays a
// change by a millisecond for every four instances beyond 16, and by 250 ms at most.
//
// The watch outlasts outages. If its node or agent is cut off, silent or stopped, it repeats the
// last view with [View.Stale] within about ten seconds, and returns a current one as soon as it
// can. An error is the last element: the watch could not begin, the node has ended, or the agent
// refuses the token.
func (r *Registry) Watch(ctx context.Context, name string) iter.Seq2[View, error] {
	const op = "watch service"
	return func(yield func(View, error) bool) {
		if err := registration.CheckName(name); err != nil {
			yield(View{}, invalid(op, name, err))
			return
		}

		var last View // differs from every view, which has a name
		for view, err := range r.backend.Watch(ctx, name) {
			switch {
			case ctx.Err() != nil:
				return
			case err != nil:
				yield(View{}, outcome.With(op, name, err, outcome.NotDone))
				return
			case !view.Equal(last) && !yield(view, nil):
				return
			}
			last = view
		}
	}
}

func invalid(op, name string, why error) error {
	return outcome.With(op, name, fmt.Errorf("%w: %w", ErrInvalid, why), outcome.NotDone)
}

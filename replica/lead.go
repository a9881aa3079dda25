package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/api/restart"
	"github.com/kith-go/kith/internal/base/wakeup"
)

// Lead adds the work of a leader: fn runs while this replica is among the first n members of g. Its
// context ends before another member can take the position. See Group.Lead for that context, and
// for the options.
//
// fn should run until its context ends. If it returns earlier or panics, the replica logs that,
// gives up the position, and joins the group again after a pause. It also tries again if the group
// refuses the member, for example because the quota is full. The pause doubles from about a second
// to 30 s at most. After three failures in a row, the node's status shows a problem, but /readyz
// still passes. The count and the problem end when the group has had the same leaders for a minute
// after the pause.
//
// Only an invalid argument stops the replica, with group.ErrInvalid.
func (r *Replica) Lead(g *group.Group, n int, fn func(ctx context.Context) error, options ...group.JoinOption) {
	run := func(ctx context.Context) error { return r.keepLeading(ctx, g, n, fn, options) }
	r.add("Lead", g == nil || fn == nil, func(origin string) {
		r.work.workers = append(r.work.workers, newFunction(origin, run))
	})
}

var errLeaderReturned = errors.New("the function has returned nil before its context ended")

// leaderError is the result of a leader's function, as opposed to an error of Group.Lead itself.
type leaderError struct{ error }

// keepLeading calls g.Lead until the node leaves.
func (r *Replica) keepLeading(ctx context.Context, g *group.Group, n int, fn func(context.Context) error, options []group.JoinOption) error {
	failures := restart.NewTracker(r.log, func(name string) string { return fmt.Sprintf("the leader of group %q", name) })
	defer r.node.AddProblems(failures.Problems)()

	lead := func(ctx context.Context) error {
		if err := failures.Call(g.Name(), func() error { return fn(ctx) }); err != nil {
			return leaderError{err}
		}
		return leaderError{errLeaderReturned}
	}

	// While this replica waits for its next turn, time passes without a failure. That must not end
	// its streak of failures if the other leaders fail too, so each change of the leaders prolongs
	// the streak.
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watch := sync.OnceFunc(func() {
		watching.Go(func() { watchLeaders(ctx, g, n, func() { failures.Prolong(g.Name()) }) })
	})

	for {
		err := g.Lead(ctx, n, lead, options...) // a leaderError does not unwrap, so it matches no error below
		if errors.Is(err, group.ErrInvalid) {
			return err
		}
		if errors.Is(err, kith.ErrClosed) || r.node.Context().Err() != nil {
			return kith.ErrClosed
		}

		watch()
		if !wakeup.Sleep(r.node.Context(), failures.Failed(g.Name(), err)) {
			return kith.ErrClosed
		}
	}
}

// watchLeaders calls changed whenever the first n members of g change, until ctx ends.
func watchLeaders(ctx context.Context, g *group.Group, n int, changed func()) {
	var last []group.MemberInfo
	for ok := true; ok; ok = wakeup.Sleep(ctx, time.Second) { // a watch fails while the node has no state
		for view := range g.Stale().Watch(ctx) {
			if !slices.EqualFunc(last, view.First(n), func(a, b group.MemberInfo) bool { return a.Token == b.Token }) {
				last = view.First(n)
				changed()
			}
		}
	}
}

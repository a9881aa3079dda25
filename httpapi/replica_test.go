package httpapi

import (
	"context"
	"sync"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/testutil/replicatest"
)

// fakeReplica is a replica without consensus. Tests set the errors of its methods.
type fakeReplica struct {
	*replicatest.Node
	ctx context.Context

	mu      sync.Mutex // guards the fields below
	refused error      // of Propose; nothing is done
	lost    error      // of Propose, after the command was executed
	unread  error      // of Barrier
	held    chan struct{}
	views   int // calls of View
}

func newFakeReplica(ctx context.Context) *fakeReplica {
	return &fakeReplica{Node: replicatest.New(nil).Join(), ctx: ctx}
}

func (f *fakeReplica) Context() context.Context { return f.ctx }

func (f *fakeReplica) set(refused, lost, unread error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.refused, f.lost, f.unread = refused, lost, unread
}

// hold makes calls wait until release is called or their context ends, as without a majority.
func (f *fakeReplica) hold() (release func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	held := make(chan struct{})
	f.held = held
	return sync.OnceFunc(func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.held = nil
		close(held)
	})
}

// wait waits while calls are held, and returns the errors that tests have set.
func (f *fakeReplica) wait(ctx context.Context) (refused, lost, unread, err error) {
	f.mu.Lock()
	held, refused, lost, unread := f.held, f.refused, f.lost, f.unread
	f.mu.Unlock()
	if held == nil {
		return refused, lost, unread, ctx.Err()
	}
	select {
	case <-held:
	case <-ctx.Done():
		err = outcome.ErrNoQuorum
	}
	return refused, lost, unread, err
}

func (f *fakeReplica) Propose(ctx context.Context, cmd *statepb.Command) (*statepb.Result, error) {
	refused, lost, _, err := f.wait(ctx)
	if err != nil {
		return nil, &outcome.Error{Op: "propose", Outcome: outcome.Unknown, Err: err, Hint: "bravo does not answer"}
	}
	if refused != nil {
		return nil, &outcome.Error{Op: "propose", Err: refused, Hint: "bravo does not answer"}
	}
	result, err := f.Node.Propose(ctx, cmd)
	if lost != nil {
		return nil, &outcome.Error{Op: "propose", Outcome: outcome.Unknown, Err: lost}
	}
	return result, err
}

func (f *fakeReplica) Barrier(ctx context.Context) error {
	_, _, unread, err := f.wait(ctx)
	if err == nil {
		err = unread
	}
	if err != nil {
		return &outcome.Error{Op: "barrier", Err: err, Hint: "bravo does not answer"}
	}
	return f.Node.Barrier(ctx)
}

func (f *fakeReplica) View(fn func(*state.Machine)) error {
	f.mu.Lock()
	f.views++
	f.mu.Unlock()
	return f.Node.View(fn)
}

// waiting returns a function that reports whether n more calls have subscribed and read the state, so that
// they miss no later change. Nothing else may read the state meanwhile.
func (f *fakeReplica) waiting(n int) func() bool {
	count := func() (subscriptions, views int) {
		f.mu.Lock()
		defer f.mu.Unlock()
		return f.Subscriptions(), f.views
	}
	subscriptions, views := count()
	return func() bool {
		s, v := count()
		return s >= subscriptions+n && v >= views+n
	}
}

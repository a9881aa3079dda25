package group_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kv"
)

// work is a function for Lead that the test observes and ends.
type work struct {
	runs   chan context.Context // one for each run
	finish chan error           // what the run returns; it does not look at its context
}

func newWork() *work {
	return &work{runs: make(chan context.Context, 10), finish: make(chan error)}
}

func (w *work) run(ctx context.Context) error {
	w.runs <- ctx
	return <-w.finish
}

// lead runs w with Lead in the background, and returns a channel for the result.
func lead(ctx context.Context, g *group.Group, n int, w *work, options ...group.JoinOption) <-chan error {
	ended := make(chan error, 1)
	go func() { ended <- g.Lead(ctx, n, w.run, options...) }()
	return ended
}

var errWork = errors.New("work failed")

func TestLeadReturnsResult(t *testing.T) {
	for _, want := range []error{nil, errWork} {
		withCluster(t, 1, func(t *testing.T, w *testCluster) {
			job := newWork()
			type key struct{}
			ctx, cancel := context.WithTimeout(context.WithValue(t.Context(), key{}, "v"), time.Hour)
			defer cancel()
			ended := lead(ctx, w.nodes[0].Group("g"), 1, job, group.Name("worker"), group.Data([]byte("d")))
			run := <-job.runs
			if got := w.slots("g"); len(got) != 1 || got[0].Member != "worker" || string(got[0].Data) != "d" {
				t.Errorf("in the group: %+v", got)
			}
			member := group.MemberOf(run)
			if member == nil || member.Token() != w.slots("g")[0].Token || group.MemberOf(ctx) != nil {
				t.Errorf("wrong member in the function's context: %+v", member)
			}
			if d, ok := run.Deadline(); run.Value(key{}) != "v" || !ok || time.Until(d) != time.Hour {
				t.Errorf("the function's context lacks the values or the deadline of ctx: %v", run)
			}
			if _, err := w.nodes[0].KV().Set(run, "k", nil, kv.IfHeld(member)); err != nil {
				t.Error(err)
			}
			job.finish <- want
			if err := <-ended; err != want {
				t.Errorf("got %v, want %v", err, want)
			}
			if run.Err() == nil || len(w.memberNames("g")) != 0 {
				t.Errorf("after the end, in the group: %v", w.memberNames("g"))
			}
		})
	}
}

func TestLeadEndsWithItsContext(t *testing.T) {
	withCluster(t, 2, func(t *testing.T, w *testCluster) {
		running, waiting := newWork(), newWork()
		ctx, cancel := context.WithCancelCause(t.Context())
		first := lead(ctx, w.nodes[0].Group("g"), 1, running)
		run := <-running.runs
		second := lead(ctx, w.nodes[1].Group("g"), 1, waiting)
		synctest.Wait()
		stop := errors.New("stop")
		cancel(stop)
		if err := <-second; !errors.Is(err, stop) || len(waiting.runs) != 0 || outcome.Of(err) != outcome.NotDone {
			t.Errorf("while waiting: %v", err)
		}
		<-run.Done()
		if !errors.Is(context.Cause(run), stop) {
			t.Errorf("the function's context ended with %v", context.Cause(run))
		}
		// The member stays while the function runs, however long that takes.
		time.Sleep(time.Hour)
		if got := w.memberNames("g"); len(first) != 0 || !slices.Equal(got, []string{"alpha"}) {
			t.Fatalf("the member left while the function runs: %v", got)
		}
		running.finish <- errWork
		if err := <-first; err != errWork {
			t.Errorf("got %v", err)
		}
		if got := w.memberNames("g"); len(got) != 0 {
			t.Errorf("left behind: %v", got)
		}
		if err := w.nodes[0].Group("g").Lead(canceled(t), 1, running.run); !errors.Is(err, context.Canceled) {
			t.Errorf("ctx had ended before the call: %v", err)
		}
	})
}

// ending is a context whose Err says that it has ended, although Done is not closed yet.
type ending struct {
	context.Context
	ended *atomic.Bool
}

func (e ending) Err() error {
	if e.ended.Load() {
		return context.Canceled
	}
	return nil
}

func TestLeadAfterContextEnd(t *testing.T) {
	withCluster(t, 1, func(t *testing.T, w *testCluster) {
		ctx := ending{context.Background(), new(atomic.Bool)}
		w.nodes[0].AfterPropose = func(_ context.Context, cmd *statepb.Command) error {
			ctx.ended.Store(ctx.ended.Load() || cmd.GetEnter() != nil) // it becomes the leader when ctx ends
			return nil
		}
		err := w.nodes[0].Group("g").Lead(ctx, 1, func(context.Context) error {
			t.Error("the function runs after the end of ctx")
			return nil
		})
		if got := w.memberNames("g"); !errors.Is(err, context.Canceled) || len(got) != 0 {
			t.Errorf("%v; left behind: %v", err, got)
		}
	})
}

func TestLeadRunsAgain(t *testing.T) {
	withCluster(t, 2, func(t *testing.T, w *testCluster) {
		first, second := newWork(), newWork()
		ended := lead(t.Context(), w.nodes[0].Group("g"), 1, first)
		run := <-first.runs
		other := lead(t.Context(), w.nodes[1].Group("g"), 1, second)
		synctest.Wait()

		end(w.nodes[0])
		if !errors.Is(context.Cause(run), outcome.ErrSessionEnded) { // at once
			t.Errorf("the function's context ended with %v", context.Cause(run))
		}
		next := <-second.runs
		time.Sleep(time.Minute)
		if len(first.runs) != 0 || len(w.memberNames("g")) != 1 {
			t.Fatalf("joined again before the function has returned: %v", w.memberNames("g"))
		}
		first.finish <- errWork // ignored: the position was lost
		time.Sleep(time.Minute)
		if got := w.memberNames("g"); !slices.Equal(got, []string{"bravo", "alpha"}) || len(first.runs) != 0 {
			t.Fatalf("want alpha at the end of the group, got %v", got)
		}

		if err := w.nodes[0].Group("g").Revoke(t.Context(), group.MemberOf(next).Token()); err != nil {
			t.Fatal(err)
		}
		<-next.Done()
		if !errors.Is(context.Cause(next), group.ErrRevoked) {
			t.Errorf("the function's context ended with %v", context.Cause(next))
		}
		time.Sleep(time.Minute)
		if len(first.runs) != 0 {
			t.Fatal("a function runs while that of the revoked member has not returned")
		}
		second.finish <- nil
		again := <-first.runs
		if again.Err() != nil {
			t.Errorf("the second run has ended: %v", context.Cause(again))
		}
		first.finish <- nil
		if err := <-ended; err != nil {
			t.Error(err)
		}
		<-second.runs
		second.finish <- nil
		if err := <-other; err != nil {
			t.Error(err)
		}
		if got := w.memberNames("g"); len(got) != 0 {
			t.Errorf("left behind: %v", got)
		}
	})
}

func TestLeadOnThreeOfFiveNodes(t *testing.T) {
	withCluster(t, 5, func(t *testing.T, w *testCluster) {
		var works []*work
		var ended []<-chan error
		for _, n := range w.nodes {
			works = append(works, newWork())
			ended = append(ended, lead(t.Context(), n.Group("g"), 3, works[len(works)-1]))
			synctest.Wait()
		}
		for i, job := range works {
			if want := i < 3; (len(job.runs) == 1) != want {
				t.Errorf("%d runs: %v", i, !want)
			}
		}
		works[1].finish <- nil
		synctest.Wait()
		if len(works[3].runs) != 1 || len(works[4].runs) != 0 {
			t.Error("want the fourth member, and no other, to move up")
		}
		for _, i := range []int{0, 2, 3, 4} {
			works[i].finish <- nil
		}
		for _, c := range ended {
			if err := <-c; err != nil {
				t.Error(err)
			}
		}
	})
}

func TestLeadFunctionPanics(t *testing.T) {
	withCluster(t, 1, func(t *testing.T, w *testCluster) {
		g := w.nodes[0].Group("g")
		func() {
			defer func() {
				if r := recover(); r != "oh" {
					t.Errorf("recovered %v", r)
				}
			}()
			g.Lead(t.Context(), 1, func(context.Context) error { panic("oh") })
		}()
		if got := w.memberNames("g"); len(got) != 0 {
			t.Errorf("after a panic: %v", got)
		}
		done := make(chan struct{})
		go func() {
			defer close(done)
			g.Lead(t.Context(), 1, func(context.Context) error { runtime.Goexit(); return nil })
		}()
		<-done
		if got := w.memberNames("g"); len(got) != 0 {
			t.Errorf("after Goexit: %v", got)
		}
	})
}

func TestLeadFunctionLeaves(t *testing.T) {
	withCluster(t, 1, func(t *testing.T, w *testCluster) {
		runs := 0
		err := w.nodes[0].Group("g").Lead(t.Context(), 1, func(ctx context.Context) error {
			runs++
			leave(t, group.MemberOf(ctx))
			if ctx.Err() == nil {
				t.Error("its context has not ended")
			}
			return errWork
		})
		if err != errWork || runs != 1 {
			t.Errorf("%d runs, %v", runs, err)
		}
	})
}

func TestLeadRetriesTemporaryErrors(t *testing.T) {
	for _, temporary := range []error{outcome.ErrNoQuorum, outcome.ErrSessionEnded, outcome.ErrOverloaded} {
		withCluster(t, 1, func(t *testing.T, w *testCluster) {
			var tries atomic.Int64
			w.nodes[0].BeforePropose = func(_ context.Context, cmd *statepb.Command) error {
				if cmd.GetEnter() != nil && tries.Add(1) < 5 {
					return fmt.Errorf("injected: %w", temporary)
				}
				return nil
			}
			if err := w.nodes[0].Group("g").Lead(t.Context(), 1, func(context.Context) error { return errWork }); err != errWork || tries.Load() != 5 {
				t.Errorf("%v, after %d tries", err, tries.Load())
			}
		})
	}
	withCluster(t, 1, func(t *testing.T, w *testCluster) {
		g := w.nodes[0].Group("g")
		join(t, g)
		if err := g.Lead(t.Context(), 1, newWork().run); !errors.Is(err, group.ErrTaken) {
			t.Errorf("permanent error: %v", err)
		}
		job := newWork()
		ended := lead(t.Context(), g, 1, job, group.Name("other"))
		synctest.Wait()
		w.nodes[0].Close()
		if err := <-ended; !errors.Is(err, outcome.ErrClosed) || len(job.runs) != 0 {
			t.Errorf("closed while waiting: %v", err)
		}
	})
	withCluster(t, 1, func(t *testing.T, w *testCluster) {
		job := newWork()
		ended := lead(t.Context(), w.nodes[0].Group("g"), 1, job)
		run := <-job.runs
		w.nodes[0].Close()
		<-run.Done()
		job.finish <- nil
		if err := <-ended; !errors.Is(err, outcome.ErrClosed) || !errors.Is(context.Cause(run), outcome.ErrClosed) {
			t.Errorf("closed while running: %v, the function's context ended with %v", err, context.Cause(run))
		}
	})
}

func TestLeadLeaveTimeout(t *testing.T) {
	withCluster(t, 1, func(t *testing.T, w *testCluster) {
		stuck := make(chan struct{})
		w.nodes[0].BeforePropose = func(ctx context.Context, cmd *statepb.Command) error {
			if cmd.GetLeave() == nil {
				return nil
			}
			select {
			case <-stuck:
				return nil
			case <-ctx.Done():
				return outcome.ErrNoQuorum
			}
		}
		begun := time.Now()
		if err := w.nodes[0].Group("g").Lead(t.Context(), 1, func(context.Context) error { return errWork }); err != errWork {
			t.Error(err)
		}
		if d := time.Since(begun); d != 5*time.Second {
			t.Errorf("after %v", d)
		}
		if got := w.memberNames("g"); len(got) != 1 {
			t.Errorf("%v", got)
		}
		close(stuck)
		synctest.Wait()
		if got := w.memberNames("g"); len(got) != 0 {
			t.Errorf("left behind: %v", got)
		}
	})
}

// Once the function has run, Lead does not claim that it has done nothing.
func TestLeadOutcomeAfterRun(t *testing.T) {
	withCluster(t, 1, func(t *testing.T, w *testCluster) {
		job, g := newWork(), w.nodes[0].Group("g")
		ctx, cancel := context.WithCancel(t.Context())
		ended := lead(ctx, g, 1, job)
		run := <-job.runs
		if err := g.Revoke(ctx, group.MemberOf(run).Token()); err != nil {
			t.Fatal(err)
		}

		<-run.Done()
		cancel()
		job.finish <- nil
		if err := <-ended; !errors.Is(err, context.Canceled) || outcome.Of(err) != outcome.Unknown {
			t.Errorf("got %v", err)
		}
	})
}

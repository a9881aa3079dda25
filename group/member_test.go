package group_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kv"
)

func TestOrder(t *testing.T) {
	withCluster(t, 3, func(t *testing.T, w *testCluster) {
		charlie := join(t, w.nodes[2].Group("g"), group.Data([]byte("c")))
		alpha := join(t, w.nodes[0].Group("g"))
		bravo := join(t, w.nodes[1].Group("g"), group.Data([]byte("b")))
		w.cluster.Advance(3 * time.Second)
		if charlie.Token() >= alpha.Token() || alpha.Token() >= bravo.Token() {
			t.Errorf("tokens %d %d %d do not grow", charlie.Token(), alpha.Token(), bravo.Token())
		}
		for i, n := range w.nodes {
			members, err := n.Group("g").Members(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if got := names(members); !slices.Equal(got, []string{"charlie", "alpha", "bravo"}) {
				t.Fatalf("%s sees %v", n.Name, got)
			}
			for j, m := range members {
				if m.Node != m.Name || m.Client != "" || m.Age != 3*time.Second || m.Revoked {
					t.Errorf("node %d sees %+v at %d", i, m, j)
				}
			}
			if string(members[0].Data) != "c" || members[1].Data != nil || string(members[2].Data) != "b" {
				t.Errorf("data: %v", members)
			}
			members[0].Data[0] = 'x' // the caller owns it
			if again, err := n.Group("g").Members(t.Context()); err != nil || string(again[0].Data) != "c" {
				t.Errorf("the callers share the data: %v, %v", again, err)
			}
		}
		if leader, err := w.nodes[1].Group("g").Leader(t.Context()); err != nil || leader.Name != "charlie" {
			t.Errorf("the leader is %v, %v", leader, err)
		}
		if none, err := w.nodes[1].Group("h").Members(t.Context()); err != nil || len(none) != 0 {
			t.Errorf("members of h: %v, %v", none, err)
		}
		if _, err := w.nodes[1].Group("h").Leader(t.Context()); !errors.Is(err, group.ErrNoMember) {
			t.Errorf("the leader of h: %v", err)
		}
	})
}

func TestMembersMoveUp(t *testing.T) {
	withCluster(t, 3, func(t *testing.T, w *testCluster) {
		var joined []*group.Member
		for _, n := range w.nodes {
			joined = append(joined, join(t, n.Group("g")))
		}
		if i := joined[2].Position(); i != 2 || joined[2].Leading(2) || !joined[2].Leading(3) || !joined[0].Leading(1) {
			t.Errorf("at first: position %d", i)
		}
		waited := make(chan error, 1)
		go func() { waited <- joined[2].Wait(t.Context(), 1) }()
		leave(t, joined[0])
		synctest.Wait()
		if len(waited) > 0 {
			t.Fatalf("the third stopped waiting while the second leads: %v", <-waited)
		}
		if !errors.Is(context.Cause(joined[0].Context()), group.ErrLeft) || joined[0].Position() != -1 || joined[0].Leading(9) {
			t.Errorf("after leaving: context ended with %v, position %d", context.Cause(joined[0].Context()), joined[0].Position())
		}
		end(w.nodes[1])
		if err := <-waited; err != nil || !joined[2].Leading(1) || joined[2].Position() != 0 {
			t.Errorf("the third does not lead: %v, position %d", err, joined[2].Position())
		}
		if cause := context.Cause(joined[1].Context()); !errors.Is(cause, outcome.ErrSessionEnded) {
			t.Errorf("the context of the second ended with %v", cause)
		}
		err := joined[1].Leave(t.Context())
		if !errors.Is(err, outcome.ErrSessionEnded) || outcome.Of(err) != outcome.NotDone {
			t.Errorf("leaving after the loss: %v", err)
		}
		for range 2 {
			leave(t, joined[2])
		}
		if got := w.memberNames("g"); len(got) != 0 {
			t.Errorf("left behind: %v", got)
		}
	})
}

func TestWaitEnds(t *testing.T) {
	withCluster(t, 2, func(t *testing.T, w *testCluster) {
		join(t, w.nodes[0].Group("g"))
		second := join(t, w.nodes[1].Group("g"))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := second.Wait(ctx, 1); !errors.Is(err, context.DeadlineExceeded) || outcome.Of(err) != outcome.NotDone {
			t.Errorf("ctx ended: %v", err)
		}
		if err := second.Wait(ctx, 2); err != nil {
			t.Errorf("already among the first two: %v", err)
		}
		waited := make(chan error, 1)
		go func() { waited <- second.Wait(t.Context(), 1) }()
		synctest.Wait()
		end(w.nodes[1])
		if err := <-waited; !errors.Is(err, outcome.ErrSessionEnded) {
			t.Errorf("session ended: %v", err)
		}
		third := join(t, w.nodes[1].Group("g"))
		go func() { waited <- third.Wait(t.Context(), 1) }()
		synctest.Wait()
		w.nodes[1].Close()
		if err := <-waited; !errors.Is(err, outcome.ErrClosed) {
			t.Errorf("node closed: %v", err)
		}
		if cause := context.Cause(third.Context()); !errors.Is(cause, outcome.ErrClosed) {
			t.Errorf("node closed: the member's context ended with %v", cause)
		}
		if third.Leading(2) {
			t.Error("it leads on a closed node")
		}
	})
}

func TestSeveralMembersOfOneNode(t *testing.T) {
	withCluster(t, 2, func(t *testing.T, w *testCluster) {
		g := w.nodes[0].Group("g")
		first, second := join(t, g), join(t, g, group.Name("other"))
		if _, err := g.Join(t.Context(), group.Name("other")); !errors.Is(err, group.ErrTaken) || outcome.Of(err) != outcome.NotDone {
			t.Errorf("the same name twice: %v", err)
		}
		elsewhere := join(t, w.nodes[1].Group("g"), group.Name("other"))
		if got := w.memberNames("g"); !slices.Equal(got, []string{"alpha", "other", "other"}) {
			t.Errorf("%v", got)
		}
		leave(t, first)
		if second.Position() != 0 || elsewhere.Position() != 1 || second.Context().Err() != nil {
			t.Errorf("at %d and %d", second.Position(), elsewhere.Position())
		}
		leave(t, second)
		again := join(t, g, group.Name("other"))
		if again.Position() != 1 || again.Token() <= elsewhere.Token() {
			t.Errorf("want the new member at the end, got position %d", again.Position())
		}
	})
}

// TestNameIsReusedAfterLeave: a name is free when its former member has left, and a late retry of Leave does not
// remove the new one.
func TestNameIsReusedAfterLeave(t *testing.T) {
	withCluster(t, 1, func(t *testing.T, w *testCluster) {
		n := w.nodes[0]
		member := join(t, n.Group("g"))
		broken := errors.New("no majority")
		var mu sync.Mutex
		down := true
		n.BeforePropose = func(_ context.Context, cmd *statepb.Command) error {
			mu.Lock()
			defer mu.Unlock()
			if cmd.GetLeave() != nil && down {
				return broken
			}
			return nil
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := member.Leave(ctx); !errors.Is(err, context.DeadlineExceeded) || outcome.Of(err) != outcome.Unknown {
			t.Errorf("leaving without a majority: %v", err)
		}
		joined := make(chan *group.Member)
		go func() { joined <- join(t, n.Group("g")) }()
		synctest.Wait()
		select {
		case <-joined:
			t.Fatal("joined before the former member has left")
		default:
		}
		mu.Lock()
		down = false
		mu.Unlock()
		again := <-joined
		time.Sleep(time.Minute) // of virtual time: longer than any retry takes
		if got := w.slots("g"); len(got) != 1 || got[0].Token != again.Token() || again.Context().Err() != nil {
			t.Errorf("in the group: %v", got)
		}
		leave(t, member)
	})
}

func TestCancelledJoinLeavesNoMember(t *testing.T) {
	withCluster(t, 1, func(t *testing.T, w *testCluster) {
		n := w.nodes[0]
		join(t, n.Group("g"), group.Name("first"))
		n.AfterPropose = func(_ context.Context, cmd *statepb.Command) error {
			if cmd.GetEnter() != nil {
				t.Error("a join has entered the group although its context had ended before")
			}
			return nil
		}
		if _, err := n.Group("g").Join(canceled(t)); !errors.Is(err, context.Canceled) {
			t.Errorf("%v", err)
		}
		synctest.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		returned := make(chan struct{})
		n.AfterPropose = func(_ context.Context, cmd *statepb.Command) error {
			if cmd.GetEnter() != nil { // it is applied; the answer comes after Join has returned
				cancel()
				<-returned
			}
			return nil
		}
		_, err := n.Group("g").Join(ctx)
		if !errors.Is(err, context.Canceled) || outcome.Of(err) != outcome.NotDone {
			t.Errorf("%v", err)
		}
		if got := w.memberNames("g"); len(got) != 2 {
			t.Errorf("the test needs a slot that was created: %v", got)
		}
		close(returned)
		synctest.Wait()
		if got := w.memberNames("g"); !slices.Equal(got, []string{"first"}) {
			t.Errorf("after the cancelled join, in the group: %v", got)
		}
	})
}

func TestInvalidArguments(t *testing.T) {
	long := strings.Repeat("x", 10<<10)
	noFn := func(context.Context) error { return nil }
	tests := []struct {
		what string
		do   func(ctx context.Context, n *node) error
		want error
	}{
		{"empty group", func(ctx context.Context, n *node) error { _, err := n.Group("").Join(ctx); return err }, group.ErrInvalid},
		{"long group", func(ctx context.Context, n *node) error { _, err := n.Group(long).Join(ctx); return err }, group.ErrTooLarge},
		{"invalid group", func(ctx context.Context, n *node) error { _, err := n.Group("\xff").Join(ctx); return err }, group.ErrInvalid},
		{"long name", func(ctx context.Context, n *node) error {
			_, err := n.Group("g").Join(ctx, group.Name(long))
			return err
		}, group.ErrTooLarge},
		{"invalid name", func(ctx context.Context, n *node) error {
			_, err := n.Group("g").Join(ctx, group.Name("a\x80"))
			return err
		}, group.ErrInvalid},
		{"too much data", func(ctx context.Context, n *node) error {
			_, err := n.Group("g").Join(ctx, group.Data(make([]byte, 2<<20)))
			return err
		}, group.ErrTooLarge},
		{"no leaders", func(ctx context.Context, n *node) error { _, err := n.Group("g", group.ByPID(0)).Join(ctx); return err }, group.ErrInvalid},
		{"revoke without token", func(ctx context.Context, n *node) error { return n.Group("g").Revoke(ctx, 0) }, group.ErrNoMember},
		{"revoke with unknown token", func(ctx context.Context, n *node) error { return n.Group("g").Revoke(ctx, 7) }, group.ErrNoMember},
		{"lead with no leaders", func(ctx context.Context, n *node) error { return n.Group("g").Lead(ctx, 0, noFn) }, group.ErrInvalid},
		{"lead with too many leaders", func(ctx context.Context, n *node) error { return n.Group("g", group.ByPID(2)).Lead(ctx, 3, noFn) }, group.ErrInvalid},
		{"lead in invalid group", func(ctx context.Context, n *node) error { return n.Group("\xff").Lead(ctx, 1, noFn) }, group.ErrInvalid},
	}
	for _, tt := range tests {
		t.Run(tt.what, func(t *testing.T) {
			withCluster(t, 1, func(t *testing.T, w *testCluster) {
				err := tt.do(t.Context(), w.nodes[0])
				if !errors.Is(err, tt.want) || outcome.Of(err) != outcome.NotDone {
					t.Errorf("got %v, want %v", err, tt.want)
				}
			})
		})
	}
	withCluster(t, 1, func(t *testing.T, w *testCluster) {
		const unusual = "a/\x00 ü#1\n"
		member := join(t, w.nodes[0].Group(unusual), group.Name(unusual))
		members, err := w.nodes[0].Group(unusual).Members(t.Context())
		if err != nil || !slices.Equal(names(members), []string{unusual}) || member.Name() != unusual {
			t.Errorf("unusual characters in the name: %v, %v", members, err)
		}
		leave(t, member)
	})
}

func TestByPID(t *testing.T) {
	withCluster(t, 4, func(t *testing.T, w *testCluster) {
		byPID := func(i int) *group.Group { return w.nodes[i].Group("g", group.ByPID(1)) }
		delta := join(t, byPID(3))
		join(t, byPID(2))
		alpha := join(t, byPID(0))
		join(t, byPID(1))
		join(t, byPID(0), group.Name("alpha too"))
		w.nodes[0].PID = 0
		join(t, byPID(0), group.Name("without"))
		join(t, byPID(1), group.Name("bravo too"))
		want := []string{"delta", "alpha", "alpha too", "bravo", "bravo too", "charlie", "without"}
		if got := w.memberNames("g"); !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
		if !delta.Leading(1) {
			t.Error("a member with a lower PID has displaced the leader")
		}
		leave(t, delta)
		if !alpha.Leading(1) {
			t.Errorf("the member with the lowest PID does not lead: %v", w.memberNames("g"))
		}
		if err := alpha.Wait(t.Context(), 2); !errors.Is(err, group.ErrInvalid) {
			t.Errorf("waiting for more than the number of leaders: %v", err)
		}
		_, err := w.nodes[1].Group("g").Join(t.Context(), group.Name("x"))
		if !errors.Is(err, group.ErrOrder) || outcome.Of(err) != outcome.NotDone {
			t.Errorf("another order: %v", err)
		}
		join(t, w.nodes[0].Group("h"))
		if _, err := w.nodes[1].Group("h", group.ByPID(3)).Join(t.Context()); !errors.Is(err, group.ErrOrder) {
			t.Errorf("another order: %v", err)
		}
	})
}

func TestUpdate(t *testing.T) {
	withCluster(t, 2, func(t *testing.T, w *testCluster) {
		g := w.nodes[0].Group("g")
		member := join(t, g)
		later := join(t, w.nodes[1].Group("g"))
		var wg sync.WaitGroup
		for i := range 20 {
			wg.Go(func() {
				if err := member.Update(t.Context(), fmt.Append(nil, "data ", i)); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		slots := w.slots("g")
		if !strings.HasPrefix(string(slots[0].Data), "data ") || slots[0].Token != member.Token() || member.Position() != 0 || later.Position() != 1 {
			t.Errorf("after updates: %+v", slots)
		}
		if err := member.Update(t.Context(), make([]byte, 2<<20)); !errors.Is(err, group.ErrTooLarge) {
			t.Errorf("too large: %v", err)
		}
		if err := member.Update(t.Context(), nil); err != nil || len(w.slots("g")[0].Data) != 0 {
			t.Errorf("no data: %v, %+v", err, w.slots("g"))
		}
		lost := errors.New("connection lost")
		w.nodes[0].AfterPropose = func(context.Context, *statepb.Command) error { return lost }
		if err := member.Update(t.Context(), nil); !errors.Is(err, lost) || outcome.Of(err) != outcome.Unknown {
			t.Errorf("answer lost: %v", err)
		}
		w.nodes[0].AfterPropose = nil
		leave(t, member)
		if err := member.Update(t.Context(), nil); !errors.Is(err, group.ErrLeft) || outcome.Of(err) != outcome.NotDone {
			t.Errorf("after leaving: %v", err)
		}
		// The node has not applied yet that the member is gone.
		w.nodes[1].Delay(true)
		w.cluster.Propose(&statepb.Command{Op: &statepb.Command_Leave{Leave: &statepb.Leave{
			Queue: &statepb.QueueName{Kind: statepb.QueueName_GROUP, Name: "g"}, Token: later.Token(),
		}}})
		if err := later.Update(t.Context(), nil); !errors.Is(err, group.ErrLost) || outcome.Of(err) != outcome.NotDone {
			t.Errorf("after others have removed it: %v", err)
		}
	})
}

func TestRevokeKeepsThePositionUntilLeave(t *testing.T) {
	withCluster(t, 2, func(t *testing.T, w *testCluster) {
		first, second := join(t, w.nodes[0].Group("g")), join(t, w.nodes[1].Group("g"))
		for range 2 {
			if err := w.nodes[1].Group("g").Revoke(t.Context(), first.Token()); err != nil {
				t.Fatal(err)
			}
			if first.Leading(1) { // also before its context has ended
				t.Error("the revoked member still leads")
			}
		}
		<-first.Context().Done()
		if cause := context.Cause(first.Context()); !errors.Is(cause, group.ErrRevoked) || first.Leading(1) {
			t.Errorf("revoked: %v", cause)
		}
		if second.Leading(1) || first.Position() != 0 {
			t.Error("another member leads before the first has left")
		}
		members, err := w.nodes[0].Group("g").Members(t.Context())
		if err != nil || !members[0].Revoked {
			t.Errorf("%+v, %v", members, err)
		}
		if err := first.Update(t.Context(), []byte("draining")); err != nil {
			t.Errorf("a revoked member cannot update its data: %v", err)
		}
		leave(t, first)
		if err := second.Wait(t.Context(), 1); err != nil || !second.Leading(1) {
			t.Errorf("the next member does not lead: %v", err)
		}
	})
	withCluster(t, 2, func(t *testing.T, w *testCluster) {
		join(t, w.nodes[0].Group("g", group.ByPID(1)))
		second := join(t, w.nodes[1].Group("g", group.ByPID(1)))
		if err := w.nodes[0].Group("g").Revoke(t.Context(), second.Token()); err != nil {
			t.Fatal(err)
		}
		<-second.Context().Done()
		if got := w.memberNames("g"); !slices.Equal(got, []string{"alpha"}) {
			t.Errorf("a revoked member that does not lead is still there: %v", got)
		}
	})
}

func TestIfHeld(t *testing.T) {
	withCluster(t, 3, func(t *testing.T, w *testCluster) {
		var joined []*group.Member
		for _, n := range w.nodes {
			joined = append(joined, join(t, n.Group("g")))
		}
		store := w.nodes[0].KV()
		held := func(h kv.Holder) bool {
			t.Helper()
			_, err := store.Set(t.Context(), "k", nil, kv.IfHeld(h))
			if err != nil && !errors.Is(err, kv.ErrNotHeld) {
				t.Fatal(err)
			}
			return err == nil
		}
		if !held(joined[0]) || held(joined[1]) || !held(joined[1].First(2)) || held(joined[2].First(2)) || held(joined[1].First(-1)) {
			t.Error("IfHeld accepts a member behind the leaders, or refuses a leader")
		}
		leave(t, joined[0])
		if held(joined[0]) || !held(joined[1]) || !held(joined[2].First(2)) {
			t.Error("IfHeld does not follow the order after the leader has left")
		}
	})
}

func TestMemberContextHasValues(t *testing.T) {
	withCluster(t, 1, func(t *testing.T, w *testCluster) {
		type key struct{}
		ctx, cancel := context.WithCancel(context.WithValue(t.Context(), key{}, "v"))
		member, err := w.nodes[0].Group("g").Join(ctx)
		if err != nil {
			t.Fatal(err)
		}
		child, stop := context.WithCancel(member.Context())
		defer stop()
		cancel()
		if member.Context().Value(key{}) != "v" || member.Context().Err() != nil {
			t.Error("want the values, but not the end, of Join's context")
		}
		member.Leave(t.Context())
		if child.Err() == nil || !errors.Is(context.Cause(child), group.ErrLeft) { // at once
			t.Errorf("the child context has not ended with the member: %v", context.Cause(child))
		}
	})
}

// TestByPIDNumberRolledOut: a member leads only while no more lead than its own number says, also while a higher number
// is rolled out.
func TestByPIDNumberRolledOut(t *testing.T) {
	withCluster(t, 3, func(t *testing.T, w *testCluster) {
		old := join(t, w.nodes[0].Group("g", group.ByPID(1)))
		second := join(t, w.nodes[1].Group("g", group.ByPID(2)))
		third := join(t, w.nodes[2].Group("g", group.ByPID(2)))
		var leads atomic.Bool
		go func() {
			if err := second.Wait(t.Context(), 2); err != nil {
				t.Error(err)
			}
			leads.Store(true)
		}()
		synctest.Wait()
		if leads.Load() || second.Leading(2) || !old.Leading(1) {
			t.Errorf("the second leads beside a member with the number 1")
		}
		leave(t, old)
		synctest.Wait()
		if !leads.Load() || !second.Leading(2) || !third.Leading(2) {
			t.Errorf("want two leaders: %v", w.memberNames("g"))
		}
	})
}

func TestCanceledJoinKeepsNoDataOfItsCaller(t *testing.T) {
	withCluster(t, 1, func(t *testing.T, w *testCluster) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		reused, proposed := make(chan struct{}), make(chan string, 1)
		w.nodes[0].BeforePropose = func(_ context.Context, cmd *statepb.Command) error {
			if enter := cmd.GetEnter(); enter != nil {
				cancel()
				<-reused
				proposed <- string(enter.Data)
			}
			return nil
		}

		data := []byte("mine")
		if _, err := w.nodes[0].Group("g").Join(ctx, group.Data(data)); err == nil {
			t.Error("a canceled Join has succeeded")
		}
		clear(data)
		close(reused)
		if got := <-proposed; got != "mine" {
			t.Errorf("%q is proposed", got)
		}
	})
}

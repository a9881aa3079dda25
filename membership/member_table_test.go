package membership

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"
)

func member(name string, status Status, inc Incarnation) Member {
	return Member{Name: name, PID: uint32(name[0]), Status: status, Incarnation: inc, Addr: netip.MustParseAddrPort("10.0.0.1:1")}
}

func TestKindOf(t *testing.T) {
	none := Member{}
	is := func(s Status) Member { return member("a", s, 1) }
	restarted := member("a", StatusAlive, 2)
	moved := is(StatusAlive)
	moved.Addr = netip.MustParseAddrPort("10.0.0.2:1")
	tagged := is(StatusAlive)
	tagged.Tags = map[string]string{"k": "v"}
	for _, tc := range []struct {
		prev, next Member
		want       ChangeKind
	}{
		{none, is(StatusAlive), Joined},
		{none, is(StatusLeaving), Leaving},
		{none, is(StatusLeft), Left},
		{none, is(StatusFailed), Failed},
		{is(StatusAlive), is(StatusAlive), 0},
		{is(StatusAlive), restarted, Restarted},
		{is(StatusAlive), moved, Updated},
		{is(StatusAlive), tagged, Updated},
		{is(StatusAlive), is(StatusLeaving), Leaving},
		{is(StatusAlive), is(StatusLeft), Left},
		{is(StatusAlive), is(StatusFailed), Failed},
		{is(StatusLeaving), is(StatusLeaving), 0},
		{is(StatusLeaving), is(StatusAlive), Updated},
		{is(StatusLeaving), restarted, Restarted},
		{is(StatusLeaving), is(StatusLeft), Left},
		{is(StatusLeft), is(StatusLeft), 0},
		{is(StatusLeft), is(StatusAlive), Returned},
		{is(StatusFailed), restarted, Returned},
		{is(StatusFailed), is(StatusLeft), Left},
		{is(StatusFailed), is(StatusFailed), 0},
	} {
		if got := kindOf(tc.prev, tc.next); got != tc.want {
			t.Errorf("%s(%d) → %s(%d): %s, want %s", tc.prev.Status, tc.prev.Incarnation, tc.next.Status, tc.next.Incarnation, got, tc.want)
		}
	}
}

// canceled returns a context with which memberTable.next does not wait.
func canceled() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

// TestMemberTableModel: the changes that a reader receives, however slowly it reads, add up to the
// current members.
func TestMemberTableModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		table := newMemberTable()
		model := map[string]Member{}
		seen := map[string]Member{} // what the reader knows from the changes
		r := &reader{wake: make(chan struct{}, 1)}
		if first := table.addReader(r); len(first.Members) != 0 {
			t.Fatal(first)
		}
		read := func(t *rapid.T) {
			view, _ := table.next(canceled(), r)
			if len(view.Changes) == 0 {
				return
			}
			for _, c := range view.Changes {
				if got := seen[c.Member.Name]; c.Kind != Unreachable && c.Kind != Reachable && got.Status != c.Previous.Status {
					t.Fatalf("%s of %s says it was %s, the reader had %s", c.Kind, c.Member.Name, c.Previous.Status, got.Status)
				}
				if c.Kind == Forgotten {
					delete(seen, c.Member.Name)
				} else {
					seen[c.Member.Name] = c.Member
				}
			}
			for _, m := range view.Members {
				if got := seen[m.Name]; got.Status != m.Status || got.Incarnation != m.Incarnation || got.Unreachable != m.Unreachable {
					t.Fatalf("the changes add up to %+v, the view has %+v", got, m)
				}
			}
			if len(view.Members) != len(seen) || !slices.IsSortedFunc(view.Members, Compare) {
				t.Fatalf("view %v, reader %v", view.Members, slices.Collect(maps.Keys(seen)))
			}
		}
		names := rapid.SampledFrom([]string{"a", "b", "c", "d"})
		statuses := rapid.SampledFrom([]Status{StatusAlive, StatusLeaving, StatusLeft, StatusFailed})
		t.Repeat(map[string]func(*rapid.T){
			"update": func(t *rapid.T) {
				m := member(names.Draw(t, "name"), statuses.Draw(t, "status"), Incarnation(rapid.IntRange(1, 3).Draw(t, "incarnation")))
				model[m.Name] = m
				table.update(m, time.Now())
			},
			"forget": func(t *rapid.T) {
				maps.DeleteFunc(model, func(_ string, m Member) bool { return m.Status == StatusLeft || m.Status == StatusFailed })
				table.forget(time.Now().Add(time.Hour))
			},
			"reach": func(t *rapid.T) {
				err := rapid.SampledFrom([]error{nil, errors.New("refused")}).Draw(t, "error")
				table.setReachable(names.Draw(t, "name"), err, rapid.Bool().Draw(t, "certain"))
			},
			"read": read,
			"": func(t *rapid.T) {
				if got := table.snapshot(); len(got) != len(model) {
					t.Fatalf("table %v, model %v", got, model)
				}
			},
		})
		read(t)
		for name, m := range model {
			if seen[name].Status != m.Status || seen[name].Incarnation != m.Incarnation {
				t.Fatalf("in the end the reader has %+v, the model %+v", seen[name], m)
			}
		}
	})
}

func TestSetReachable(t *testing.T) {
	table := newMemberTable()
	local := member("me", StatusAlive, 1)
	local.Local = true
	for _, m := range []Member{local, member("up", StatusAlive, 1), member("down", StatusFailed, 1)} {
		table.update(m, time.Now())
	}
	unreachable := func(name string) bool {
		m, _ := table.get(name)
		return m.Unreachable
	}
	slow := errors.New("slow")
	for name, want := range map[string]bool{"me": false, "up": true, "down": false, "unknown": false} {
		if table.setReachable(name, slow, true); unreachable(name) != want {
			t.Errorf("%s: unreachable %v, want %v", name, !want, want)
		}
	}
	// An uncertain failure counts from the second in a row.
	table.setReachable("up", nil, true)
	if table.setReachable("up", slow, false); unreachable("up") {
		t.Error("one lost packet made it unreachable")
	}
	table.setReachable("up", nil, false)
	if table.setReachable("up", slow, false); unreachable("up") {
		t.Error("two with a success between them made it unreachable")
	}
	if table.setReachable("up", slow, false); !unreachable("up") {
		t.Error("two in a row did not")
	}
	table.update(member("up", StatusAlive, 2), time.Now())
	if m, _ := table.get("up"); m.Unreachable || m.Reason != "" {
		t.Errorf("the restarted member is still unreachable: %+v", m)
	}
}

func TestSinceChangesWithStatus(t *testing.T) {
	table := newMemberTable()
	start := time.Now()
	table.update(member("a", StatusAlive, 1), start)
	table.update(member("a", StatusAlive, 1), start.Add(time.Minute))
	if m, _ := table.get("a"); !m.Since.Equal(start) {
		t.Errorf("Since moved by %v although nothing happened", m.Since.Sub(start))
	}
	table.update(member("a", StatusFailed, 1), start.Add(time.Hour))
	if m, _ := table.get("a"); !m.Since.Equal(start.Add(time.Hour)) {
		t.Error("Since did not move with the status")
	}
	if table.forget(start.Add(time.Hour)); len(table.snapshot()) != 1 {
		t.Error("forgotten too early")
	}
	if table.forget(start.Add(2 * time.Hour)); len(table.snapshot()) != 0 {
		t.Error("not forgotten")
	}
}

func TestNoRoundTripAfterLeaving(t *testing.T) {
	table, now := newMemberTable(), time.Now()
	for _, status := range []Status{StatusAlive, StatusLeft, StatusFailed} {
		table.update(member("a", status, 1), now)
		table.setRTT("a", time.Millisecond) // the answer to a probe may be late
		if got := table.members["a"].RTT; (got > 0) != (status == StatusAlive) {
			t.Errorf("%v: the round trip is %v", status, got)
		}
	}
}

func TestSlowReader(t *testing.T) {
	table := newMemberTable()
	r := &reader{wake: make(chan struct{}, 1)}
	table.addReader(r)
	const steps = 3 * maxPending
	for i := range steps {
		table.update(member("a", StatusAlive, Incarnation(i+1)), time.Now())
	}
	view, closed := table.next(canceled(), r)
	if closed || len(view.Changes) != maxPending || view.Skipped != steps-maxPending {
		t.Fatalf("%d changes, %d skipped, %v; want %d and %d", len(view.Changes), view.Skipped, closed, maxPending, steps-maxPending)
	}
	if last := view.Changes[maxPending-1].Member.Incarnation; last != steps || view.Members[0].Incarnation != steps {
		t.Errorf("the newest change is %v, the view has %v; want %d", last, view.Members[0].Incarnation, steps)
	}
}

func TestWatchEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := newMemberTable()
		table.update(member("a", StatusAlive, 1), time.Now())
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan string, 3)
		watch := func(ctx context.Context) {
			views, last := 0, error(nil)
			for _, err := range table.watch(ctx) {
				if last = err; err == nil {
					views++
				}
			}
			ended <- fmt.Sprintf("%d views, then %v", views, last)
		}
		go watch(ctx)
		synctest.Wait()
		cancel()
		if got := <-ended; got != "1 views, then <nil>" {
			t.Errorf("with its context: %s", got)
		}
		go watch(t.Context())
		synctest.Wait()
		table.update(member("a", StatusFailed, 1), time.Now())
		table.close()
		if got := <-ended; got != "2 views, then membership: closed" {
			t.Errorf("with the table: %s", got)
		}
		go watch(t.Context())
		if got := <-ended; got != "1 views, then membership: closed" {
			t.Errorf("after the end: %s", got)
		}
		for range table.watch(t.Context()) {
			break
		}
		if len(table.readers) != 0 {
			t.Errorf("%d readers are left", len(table.readers))
		}
	})
}

// TestViewsAreCopies: callers can change the views that they receive.
func TestViewsAreCopies(t *testing.T) {
	table := newMemberTable()
	m := member("a", StatusAlive, 1)
	m.Tags = map[string]string{"k": "v"}
	table.update(m, time.Now())
	got := table.snapshot()
	got[0].Tags["k"] = "changed"
	got[0].Name = "changed"
	if again, ok := table.get("a"); !ok || again.Tags["k"] != "v" {
		t.Errorf("a caller's change affected the table: %+v", again)
	}
}

func TestTextEncoding(t *testing.T) {
	for s := StatusAlive; s <= StatusFailed; s++ {
		text, _ := s.MarshalText()
		var back Status
		if err := back.UnmarshalText(text); err != nil || back != s {
			t.Errorf("%v: %q became %v, %v", s, text, back, err)
		}
	}
	for k := Joined; k <= Forgotten; k++ {
		text, _ := k.MarshalText()
		var back ChangeKind
		if err := back.UnmarshalText(text); err != nil || back != k {
			t.Errorf("%v: %q became %v, %v", k, text, back, err)
		}
	}
	now := time.Now().Truncate(time.Microsecond)
	inc := NewIncarnation(now, 0xfffff)
	text, _ := inc.MarshalText()
	var back Incarnation
	if err := back.UnmarshalText(text); err != nil || back != inc || !back.Started().Equal(now) {
		t.Errorf("%v: %q became %v, started %v, %v", inc, text, back, back.Started(), err)
	}
	if NewIncarnation(now.Add(time.Microsecond), 0) <= inc {
		t.Error("a later start has a smaller incarnation")
	}
	for _, err := range []error{new(Status).UnmarshalText([]byte("dead")), new(ChangeKind).UnmarshalText(nil), new(Incarnation).UnmarshalText([]byte("xyz"))} {
		if err == nil {
			t.Error("invalid text was accepted")
		}
	}
	if Status(9).String() != "status(9)" || ChangeKind(99).String() != "change(99)" || !Incarnation(0).Started().IsZero() {
		t.Error("unknown values do not print")
	}
	if err := error(&NameTakenError{Name: "a"}); !errors.Is(err, ErrNameTaken) {
		t.Error("NameTakenError is not ErrNameTaken")
	}
}

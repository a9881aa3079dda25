package timeline

import (
	"context"
	"fmt"
	"reflect"
	"testing"
	"time"
)

var t0 = time.Date(2026, 11, 21, 3, 12, 0, 0, time.UTC)

// newLog returns a Log whose clock advances by a second with each event.
func newLog(node string) *Log {
	now := t0
	return New(node, func() time.Time { now = now.Add(time.Second); return now })
}

func texts(events []Event) (all []string) {
	for _, e := range events {
		all = append(all, e.Text)
	}
	return all
}

// TestLogIsBounded: a frequent kind displaces its own events only.
func TestLogIsBounded(t *testing.T) {
	l := newLog("alpha")
	l.Add(Event{Kind: Election, Text: "first"})
	for i := range 3*kept + 7 {
		l.Add(Event{Kind: Group, Text: fmt.Sprint(i)})
	}
	got := l.Since(time.Time{})
	if len(got) != kept+1 || got[0].Text != "first" {
		t.Fatalf("%d events, the first is %+v", len(got), got[0])
	}
	for i, e := range got[1:] {
		if want := fmt.Sprint(2*kept + 7 + i); e.Text != want {
			t.Fatalf("event %d is %s, want %s", i, e.Text, want)
		}
	}
	if after := l.Since(got[kept-1].Time); !reflect.DeepEqual(after, got[kept:]) {
		t.Errorf("after %v: %v", got[kept-1].Time, texts(after))
	}
	var none *Log
	none.Add(Event{}) // must not fail
}

func TestWatch(t *testing.T) {
	l := newLog("alpha")
	l.Add(Event{Kind: Disk, Text: "before"})
	old := l.Since(time.Time{})[0]
	l.Add(Event{Kind: Disk, Text: "one"})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	seen := make(chan Event)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for e := range l.Watch(ctx, old.Time) {
			seen <- e
		}
	}()
	for i, want := range []string{"one", "two", "three"} {
		if i > 0 {
			l.Add(Event{Kind: Peer, Text: want})
		}
		if e := <-seen; e.Text != want || len(e.Nodes) != 1 || e.Nodes[0] != "alpha" {
			t.Errorf("got %+v, want %s", e, want)
		}
	}
	cancel()
	<-ended
}

func TestMerge(t *testing.T) {
	at := func(seconds int) time.Time { return t0.Add(time.Duration(seconds) * time.Second) }
	shared := func(seconds int, text, id, cause string) Event {
		return Event{Time: at(seconds), Kind: Session, Text: text, ID: id, Cause: cause}
	}
	own := func(seconds int, text string, nodes ...string) Event {
		return Event{Time: at(seconds), Kind: Peer, Text: text, Nodes: nodes}
	}
	for _, tt := range []struct {
		name string
		in   [][]Event
		want []Event
	}{
		{"nothing", nil, []Event{}},
		{
			"the leader knows the cause, and a node that was cut off learns it late",
			[][]Event{{shared(2, "lost", "entry 7", "")}, {shared(1, "lost", "entry 7", "crashed")}, {shared(900, "lost", "entry 7", "")}},
			[]Event{shared(1, "lost", "entry 7", "crashed")},
		},
		{
			"the same text again is another event",
			[][]Event{{shared(1, "lost", "entry 7", ""), shared(2, "lost", "entry 8", "")}, {shared(2, "lost", "entry 8", "")}},
			[]Event{shared(1, "lost", "entry 7", ""), shared(2, "lost", "entry 8", "")},
		},
		{
			"two nodes notice the same failure, twice",
			[][]Event{{own(1, "charlie fails", "bravo"), own(5, "charlie fails", "bravo")}, {own(2, "charlie fails", "alpha"), own(60, "charlie fails", "alpha")}},
			[]Event{own(1, "charlie fails", "alpha", "bravo"), own(5, "charlie fails", "bravo"), own(60, "charlie fails", "alpha")},
		},
	} {
		if got := Merge(tt.in...); !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%s:\ngot  %+v\nwant %+v", tt.name, got, tt.want)
		}
	}
}

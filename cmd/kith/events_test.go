package main

import (
	"context"
	"iter"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/transport"
)

// eventNode is a node with a timeline. No other node answers.
type eventNode struct {
	*fakeNode
	events []kith.TimelineEvent
}

func (f eventNode) Timeline(time.Time) []kith.TimelineEvent { return f.events }

func (f eventNode) WatchTimeline(ctx context.Context, _ time.Time) iter.Seq2[kith.TimelineEvent, error] {
	return func(yield func(kith.TimelineEvent, error) bool) {
		for _, e := range f.events {
			if !yield(e, nil) {
				return
			}
		}
		<-ctx.Done()
	}
}

func (f eventNode) RequestAll(context.Context, string, []byte, ...transport.CallOption) iter.Seq2[transport.Message, error] {
	return func(yield func(transport.Message, error) bool) {
		yield(transport.Message{Peer: "bravo"}, transport.ErrUnreachable)
	}
}

func TestEvents(t *testing.T) {
	at := time.Date(2026, 11, 21, 3, 12, 0, 0, time.Local)
	api := serveNode(t, eventNode{newFakeNode(), []kith.TimelineEvent{
		{Time: at, Kind: "session", Text: "the session of alpha was lost", Cause: "its process has died", ID: "entry 9"},
		{Time: at.Add(time.Second), Kind: "disk", Nodes: []string{"bravo"}, Text: "it cannot write to its \x1b[31mlog"},
	}})
	want := "2026-11-21 03:12:00  session   the session of alpha was lost, because its process has died\n" +
		"2026-11-21 03:12:01  disk      bravo: it cannot write to its ?[31mlog\n"
	if r := cli(t, "events", "--api", api).want(t, exitOK, "no answer from bravo"); r.out != want {
		t.Errorf("got\n%swant\n%s", r.out, want)
	}
	if got := decode[httpapi.Timeline](t, cli(t, "events", "--since", "03:10", "--json", "--api", api).want(t, exitOK).out); len(got.Events) != 2 || len(got.Silent) != 1 {
		t.Errorf("%+v", got)
	}
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var out process.Output
	ended := make(chan int, 1)
	go func() {
		ended <- run(ctx, []string{"events", "--follow", "--api", api}, strings.NewReader(""), &out, &out, func(string) string { return "" })
	}()
	wait.Until(t, "both events are printed", func() bool { return out.String() == want })
	interrupt()
	if code := <-ended; code != exitOK {
		t.Errorf("--follow ends with %d", code)
	}
}

func TestParseMoment(t *testing.T) {
	now := time.Date(2026, 11, 21, 9, 30, 0, 0, time.Local)
	for text, want := range map[string]time.Time{
		"03:12": time.Date(2026, 11, 21, 3, 12, 0, 0, time.Local), "22:05:07": time.Date(2026, 11, 20, 22, 5, 7, 0, time.Local),
		"2026-11-01T10:00:00Z": time.Date(2026, 11, 1, 10, 0, 0, 0, time.UTC),
	} {
		if got, err := parseMoment(text, now); err != nil || !got.Equal(want) {
			t.Errorf("%s is %v, %v; want %v", text, got, err, want)
		}
	}
}

package describe

import (
	"testing"

	"github.com/kith-go/kith/internal/base/timeline"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

func TestDescribeEvent(t *testing.T) {
	const group = statepb.QueueName_GROUP
	for _, tt := range []struct {
		e           state.Event
		kind        timeline.Kind
		text, cause string
	}{
		{state.Event{Node: "alpha", End: state.SessionLost}, timeline.Session, "the session of alpha was lost", ""},
		{state.Event{Node: "alpha", End: state.SessionReplaced}, timeline.Session, "alpha has restarted", ""},
		{state.Event{Node: "alpha", Client: true, End: state.SessionLost}, timeline.Session, "the session of a client of alpha was lost", ""},
		{state.Event{Client: true, End: state.SessionLost}, timeline.Session, "the session of a client of a former node was lost", ""},
		{
			state.Event{Node: "alpha", End: state.SessionLost, Kind: group, Queue: "db", Member: "alpha", Next: "bravo"},
			timeline.Group, "group db: bravo leads instead of alpha", "the session of alpha was lost",
		},
		{
			state.Event{Node: "alpha", Client: true, End: state.SessionClosed, Kind: group, Queue: "db", Member: "job"},
			timeline.Group, "group db: job (on alpha) is no longer a member", "a client of alpha has ended its session",
		},
		{state.Event{Node: "alpha", Kind: group, Queue: "db", Member: "alpha", Next: "bravo"}, timeline.Group, "group db: bravo leads instead of alpha", "alpha has left the group"},
		{
			state.Event{Node: "alpha", End: state.SessionLost, Queue: "backup", Member: "alpha", Next: "bravo"},
			timeline.Lock, "lock backup: bravo holds it instead of alpha", "the session of alpha was lost",
		},
		{state.Event{Node: "alpha", End: state.SessionLost, Queue: "backup", Member: "alpha"}, timeline.Lock, "lock backup: alpha no longer holds it", "the session of alpha was lost"},
		{state.Event{Node: "alpha", Queue: "backup", Member: "alpha", Revoked: true}, timeline.Lock, "lock backup: alpha was asked to release it", ""},
	} {
		if kind, text, cause := describeEvent(tt.e); kind != tt.kind || text != tt.text || cause != tt.cause {
			t.Errorf("%+v:\ngot  %s %q %q\nwant %s %q %q", tt.e, kind, text, cause, tt.kind, tt.text, tt.cause)
		}
	}
}

func TestDescribePeers(t *testing.T) {
	list := func(entries ...string) (all []*statepb.Peer) {
		for _, e := range entries {
			all = append(all, &statepb.Peer{Name: e[:1], Entry: []byte(e)})
		}
		return all
	}
	if got, want := PeersChange(list("a1", "b1", "c1"), list("a1", "b2", "d1")), "changed b, added d, removed c"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

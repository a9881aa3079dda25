package state

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// TestLossEvents: what is lost is recorded, with those who have it now. What a client gives up by itself is not, except for its place in a group.
func TestLossEvents(t *testing.T) {
	f := newFeed(t)
	take := func(queue *statepb.QueueName, session uint64, member string, limit uint64) uint64 {
		t.Helper()
		return f.ok(enter(&statepb.Enter{Queue: queue, Session: session, Member: member, Limit: limit})).Token
	}
	check := func(step string, want ...string) {
		t.Helper()
		var got []string
		for _, e := range f.last.Events {
			if e.Index != f.m.Index() {
				t.Errorf("%s: the event has index %d, not %d", step, e.Index, f.m.Index())
			}
			got = append(got, fmt.Sprintf("%s client=%v end=%d %s %s>%s revoked=%v", e.Node, e.Client, e.End, e.Queue, e.Member, e.Next, e.Revoked))
		}
		if strings.Join(got, "\n") != strings.Join(want, "\n") {
			t.Errorf("%s:\n%s\nwant\n%s", step, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}
	alpha, bravo, client := f.session(1, ""), f.session(2, ""), f.session(2, "client")
	lock, limited, group := lockNamed("l"), lockNamed("two"), groupNamed("g")
	take(lock, alpha, "alpha#1", 1)
	for session, member := range map[uint64]string{alpha: "alpha#2", bravo: "bravo#1"} {
		take(limited, session, member, 2)
	}
	take(limited, client, "job", 2)
	take(group, alpha, "alpha#3", 0)
	take(group, bravo, "bravo", 0)
	take(group, client, "job", 0)
	check("entering")

	f.at(100, alpha)
	check("a lost session",
		"alpha client=false end=2  > revoked=false",
		"alpha client=false end=2 l alpha> revoked=false",
		"alpha client=false end=2 two alpha>job revoked=false",
		"alpha client=false end=2 g alpha>bravo revoked=false")

	waiting := take(limited, bravo, "waits", 2)
	f.ok(leave(&statepb.Leave{Queue: limited, Session: bravo, Token: waiting}))
	check("releasing a lock")
	f.ok(revoke(limited, take(limited, bravo, "bravo#1", 2)))
	check("revoking a lock", "bravo client=false end=0 two bravo> revoked=true")

	f.ok(endSession(client))
	check("a client that has finished", "bravo client=true end=1 g job> revoked=false")
	f.ok(leave(&statepb.Leave{Queue: group, Session: bravo, Member: "bravo"}))
	check("leaving a group", "bravo client=false end=0 g bravo> revoked=false")

	f.at(200, bravo)
	f.register(2, 5)
	f.session(2, "")
	f.register(2, 6)
	check("a restart", "bravo client=false end=3  > revoked=false")
}

package state

import (
	"fmt"
	"math"
	"testing"

	"pgregory.net/rapid"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// countHolders returns Holding and Limit of a lock's slots, by their definition.
func countHolders(slots []*Slot) (holding int, limit uint64) {
	limit = math.MaxUint64
	for i, s := range slots {
		if limit = min(limit, s.Limit); uint64(i) >= limit {
			return i, uint64(i)
		}
	}
	return len(slots), limit
}

func TestHoldersMatchDefinition(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		f, name := newFeed(t), lockNamed("l")
		for step := range 60 {
			q, exists := f.m.Queue(name.Kind, name.Name)
			if holding, limit := countHolders(q.Slots); exists && (q.Holding() != holding || q.Limit() != limit) {
				t.Fatalf("%d of %d hold, want %d of %d", q.Holding(), q.Limit(), holding, limit)
			}

			switch do := rapid.SampledFrom([]string{"enter", "enter", "try", "leave", "end", "restart"}).Draw(t, "do"); {
			case do == "restart":
				f.restart()
			case do == "leave" && exists:
				f.ok(leave(&statepb.Leave{Queue: name, Token: rapid.SampledFrom(q.Slots).Draw(t, "slot").Token}))
			case do == "end" && exists:
				f.ok(endSession(rapid.SampledFrom(q.Slots).Draw(t, "slot").Session))
			default:
				client := fmt.Sprint(rapid.IntRange(0, 5).Draw(t, "client"))
				session, open := f.m.ClientSession(client)
				if !open {
					session.ID = f.session(1, client)
				}

				e := &statepb.Enter{
					Queue:      name,
					Session:    session.ID,
					Member:     fmt.Sprint(step),
					Limit:      rapid.SampledFrom([]uint64{8, 8, 5, 5, 3, 1}).Draw(t, "limit"),
					Precedence: rapid.Uint64Range(0, 2).Draw(t, "precedence"),
					OnlyIfHeld: do == "try",
				}

				i := q.insertPosition(e.Precedence)
				holding, _ := countHolders(append(q.Slots[:i:i], &Slot{Limit: e.Limit}))
				if code := f.do(enter(e)).Code; (code == statepb.Result_OK) != (!e.OnlyIfHeld || i < holding) {
					t.Fatalf("%v at position %d with %d holders", code, i, holding)
				}
			}
		}
	})
}

// TestCommandsDoNotReadAllHolders clears slots that neither the commands nor their binary searches
// need, so a scan panics.
func TestCommandsDoNotReadAllHolders(t *testing.T) {
	const width = 100
	for _, name := range []*statepb.QueueName{lockNamed("l"), groupNamed("g")} {
		f := newFeed(t)
		join := func(client string, try bool) (session, token uint64) {
			session = f.session(1, client)
			e := &statepb.Enter{Queue: name, Session: session, Member: client, Limit: width + 1, OnlyIfHeld: try}
			return session, f.ok(enter(e)).Token
		}
		for i := range width {
			join(fmt.Sprint(i), false)
		}

		q, _ := f.m.Queue(name.Kind, name.Name)
		clear(q.Slots[1 : width/3])

		_, holder := join("holder", true)
		session, waiter := join("waiter", false)
		f.ok(leave(&statepb.Leave{Queue: name, Token: holder}))
		f.ok(revoke(name, waiter))
		f.ok(endSession(session))

		if q, _ = f.m.Queue(name.Kind, name.Name); q.Holding() != width || q.Limit() != width+1 {
			t.Errorf("%d of %d hold, want %d of %d", q.Holding(), q.Limit(), width, width+1)
		}
	}
}

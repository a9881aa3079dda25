package state

import (
	"fmt"
	"testing"

	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/testutil/census"
)

// Each hour of agreed time, an observer and its client use new names, and vanish.
func TestStateStaysFlatForMonths(t *testing.T) {
	const hour = 3600 * 1000
	f := newFeed(t)
	f.ok(raiseFeature(Feature))
	f.ok(setLimits(&statepb.Limits{StateBytes: 1 << 20, HistoryEvents: 100}))

	var hours uint64
	after := func(days int) map[string]int {
		for range 24 * days {
			hours++
			f.apply(&statepb.Entry{Term: f.term, Batches: []*statepb.Batch{observerBatch(hours)}})
			name := fmt.Sprintf("%01000d", hours)
			own, client := f.session(ObserverID(hours), ""), f.session(ObserverID(hours), name)

			f.ok(enter(&statepb.Enter{Queue: groupNamed(name), Session: own, Member: name}))
			f.ok(enter(&statepb.Enter{Queue: lockNamed(name), Session: client, Member: name, Limit: 1}))
			f.ok(txn(opPutFor("ttl/"+name, "", 24*hour, 0), opPutFor("ephemeral/"+name, "", 0, client)))
			f.ok(fireIf(name, 0))

			f.at(hours*hour, own, client)
			f.ok(removeObservers(hours))
		}

		sizes := census.Take(f.m, "google.golang.org")
		sizes["memory"], sizes["snapshot"] = int(f.m.Memory()), len(f.bytes())
		return sizes
	}

	before := after(50)
	for field, size := range after(50) {
		if size > before[field]*101/100+2 { // revisions get longer, and trees split
			t.Errorf("%s has grown from %d to %d", field, before[field], size)
		}
	}
}

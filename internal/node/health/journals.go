package health

import (
	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/phrase"
)

var (
	// The function of a journal gives another state or result when it runs again.
	journalReplay = kind{"journal-replay", warning, aboutNodes, 0}
	// A replay has given other results, in a program that passes shard.NoRehearsals.
	journalReplayAccepted = kind{"journal-replay-accepted", notice, aboutNodes, 0}
	// A snapshot changes the state of a journal, for example because the state has a shared pointer.
	journalSnapshot = kind{"journal-snapshot", notice, aboutNodes, 0}
	// An owner cannot save the state of a journal before a move, so the next owner replays events.
	journalUnsaved = kind{"journal-unsaved", notice, aboutNodes, 0}
	// Callers use one request ID for different keys.
	journalRequestID = kind{"journal-request-id", warning, aboutNodes, 0}
	// A change of the count seems to have lost data.
	journalReshard = kind{"journal-reshard", warning, aboutNodes, 0}
	// The journals from before a change of the count are still stored.
	journalCopy = kind{"journal-copy", notice, aboutNodes, 0}
)

// journals adds what owners and reshards have reported.
func (d *diagnosis) journals(reports []journal.Report) {
	for _, r := range reports {
		add := func(k kind, remedy string) {
			d.add(k, r.Set, "the journals of %q: %s", r.Set, r.Text).remedy("; %s, then run `kith rm %s`", remedy, phrase.Word(r.Key()))
		}

		switch r.Kind {
		case journal.ReplayDiffers:
			add(journalReplay, "check the data, and make the function depend only on the state and the event, not on its version, a clock, chance or the order of a map")
		case journal.ReplayAccepted:
			add(journalReplayAccepted, "check the data unless you expect that")
		case journal.SnapshotDiffers:
			add(journalSnapshot, "store each value once, in a field that JSON keeps")
		case journal.SnapshotSkipped:
			add(journalUnsaved, "keep states small and in fields that JSON restores, or accept replays with shard.NoRehearsals")
		case journal.RequestReused:
			add(journalRequestID, "give each event its own ID")
		case journal.ReshardLoses:
			add(journalReshard, "check the data, and undo the reshard if it is wrong")
		case journal.FormerCopy:
			d.add(journalCopy, r.Set, "the journals of %q have a former copy from before their reshard", r.Set).
				remedy("; check the data, then run `kith shards journal discard %s`, or go back with `kith shards journal restore %[1]s`", phrase.Operands(r.Set))
		}
	}
}

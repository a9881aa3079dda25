package health

import (
	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/base/phrase"
)

var (
	// A worker spends a quarter of a processor or more on encoding the states of a set's journals.
	journalEncoding = kind{"journal-encoding", notice, aboutNodes, 0}
	// The journals from before a change of the count are still stored.
	journalCopy = kind{"journal-copy", notice, aboutNodes, 0}
)

// journals adds what owners and reshards have reported.
func (d *diagnosis) journals(reports []journal.Report) {
	for _, r := range reports {
		switch r.Kind {
		case journal.BusyEncoding:
			d.add(journalEncoding, "", "the journals of %q are costly to encode", r.Set).
				of(r.Set).
				because(r.Text).
				remedy("raise the count with shard.Reshard, so that each state stays below about 100 KB")
		case journal.FormerCopy:
			d.add(journalCopy, "", "the journals of %q have a former copy from before their reshard", r.Set).
				of(r.Set).
				remedy("check the data; if it is wrong, go back with `kith shards journal restore %s`, and otherwise run", phrase.Operands(r.Set)).
				run("kith shards journal discard %s", phrase.Operands(r.Set))
		}
	}
}

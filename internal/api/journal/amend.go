package journal

import (
	"slices"

	"github.com/kith-go/kith/internal/base/outcome"
)

// Below state.PatchFeature each batch must leave a snapshot, so that 0.12.0 can take over without
// running an event. The receipts of a busy shard are far larger than a usual state, and writing
// them all for each batch would overload the cluster. But chunks can have any size. So the owner
// keeps the state in the first chunk, replaces that chunk, and adds a chunk with the new receipts.

// amendments describes a snapshot whose first chunk is exactly the state.
type amendments struct {
	generation    uint64 // of the snapshot; 0 if there is none
	stateBytes    int
	chunks, bytes int // added since all receipts were written
}

// amendSnapshot stores text and added receipts within the current generation. If that takes more than
// one transaction, or the generation has records, it fails with outcome.ErrTooLarge.
func (j *Journal[State, Event]) amendSnapshot(text []byte, added []*receipt) error {
	l, a := j.log, j.amended
	g := l.head.generation
	if g == 0 || len(l.records) > 0 || len(text) > l.recordLimit {
		return refused(outcome.ErrTooLarge)
	}

	var ops []Op
	var kept []byte
	fresh, chunks := appendReceipts(nil, added...), l.chunks
	if a.generation == g && !isSnapshotDue(len(l.snapshot)-a.bytes, a.chunks, a.bytes, minRecords) {
		kept = l.snapshot[a.stateBytes:]
		a.chunks, a.bytes = a.chunks+min(len(fresh), 1), a.bytes+len(fresh)
	} else { // this also drops the receipts that are forgotten
		ops = []Op{{Kind: OpDeletePrefix, Key: l.keys.generation(g)}}
		a, fresh, chunks = amendments{generation: g}, append(j.requests.appendTo(nil), fresh...), 1
	}
	if len(text)+len(fresh) > maxTxn {
		return refused(outcome.ErrTooLarge)
	}

	ops = append(ops, Op{Kind: OpSet, Key: l.keys.chunk(g, 0), Value: text})
	for chunk := range slices.Chunk(fresh, l.recordLimit) {
		ops = append(ops, Op{Kind: OpSet, Key: l.keys.chunk(g, chunks), Value: chunk})
		chunks++
	}

	snapshot := slices.Concat(text, kept, fresh)
	next := l.head.with(g, snapshot)
	if err := l.commit(append(ops, l.keys.setHead(next))...); err != nil {
		return err
	}

	l.head, l.snapshot, l.chunks = next, snapshot, chunks
	a.stateBytes = len(text)
	j.amended = a
	return l.verify()
}

package consensus

import (
	"cmp"
	"encoding/binary"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/fair"
	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/consensus/proposal"
)

// maxQueuedBytes limits the batches that wait at the leader. Small batches have an additional
// allowance of the same size.
const maxQueuedBytes = 32 << 20

// batchQueue contains the encoded batches that the leader has not proposed yet. The log cannot be
// reordered, so they wait here until the window has room, and each node gets an equal share.
//
// The batches of one node keep their order: a command whose caller has given up must not take effect
// after that caller's next one (S8).
type batchQueue struct {
	batches  fair.Queue[uint64, queuedBatch] // by proposer
	commands int
	arrivals uint64

	window  proposal.Window
	entries [][]proposal.Flight // the batches of each entry that is proposed and not applied
	taken   []proposal.Flight   // the batches of the entry that is being proposed
}

type queuedBatch struct {
	data     []byte
	commands int
	arrival  uint64
}

func (q *batchQueue) hasRoom(batch []byte) bool {
	total := q.batches.Bytes() + len(batch)
	return total <= maxQueuedBytes || len(batch) <= proposal.SmallBytes && total <= 2*maxQueuedBytes
}

func (q *batchQueue) push(batch []byte) {
	var proposer uint64
	if !isRegistration(batch) && !(mutation.Bug(mutation.OvertakeOwnWrite) && len(batch) <= proposal.SmallBytes) {
		proposer, _ = binary.Uvarint(batch[1:])
	}

	q.arrivals++
	b := queuedBatch{batch, countCommands(batch), q.arrivals}
	q.batches.Push(&fair.Item[uint64, queuedBatch]{Value: b, Lane: proposer, Size: len(batch), Arrived: time.Now()})
	q.commands += b.commands
}

// next returns the next batch to propose, or nil if there is none or the window is full.
func (q *batchQueue) next() *fair.Item[uint64, queuedBatch] {
	if q.batches.Len() > 0 {
		if it := q.batches.Next(time.Now()); q.window.Admits(it.Size) {
			return it
		}
	}
	return nil
}

// entryBytes returns the size of a full entry.
func (q *batchQueue) entryBytes() int { return min(q.window.Portion(), maxEntryBytes) }

// take removes the batches of the next entry. A registration has an entry of its own (S8).
func (q *batchQueue) take() [][]byte {
	var taken []queuedBatch
	room, now := q.entryBytes(), time.Now()
	for it := q.next(); it != nil; it = q.next() {
		if len(taken) > 0 && (it.Size > room || isRegistration(it.Value.data) || isRegistration(taken[0].data)) {
			break
		}
		q.batches.Take(it, now)
		q.commands -= it.Value.commands
		q.taken = append(q.taken, q.window.Send(it.Size, now))
		taken, room = append(taken, it.Value), room-it.Size
	}

	// Locks are granted in this order.
	slices.SortFunc(taken, func(a, b queuedBatch) int { return cmp.Compare(a.arrival, b.arrival) })
	batches := make([][]byte, len(taken))
	for i, b := range taken {
		batches[i] = b.data
	}
	return batches
}

// proposed is called for each entry that raft has accepted, with or without batches.
func (q *batchQueue) proposed() { q.entries, q.taken = append(q.entries, q.taken), nil }

// refused is called for each entry that raft has not accepted.
func (q *batchQueue) refused() {
	for _, f := range q.taken {
		q.window.Forget(f)
	}
	q.taken = nil
}

// applied is called when the oldest of the proposed entries was applied.
func (q *batchQueue) applied() {
	if len(q.entries) == 0 {
		return
	}

	now := time.Now()
	for _, f := range q.entries[0] {
		q.window.Done(f, now)
	}
	q.entries = slices.Delete(q.entries, 0, 1)
}

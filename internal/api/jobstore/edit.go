package jobstore

import (
	"context"
	"strconv"
	"time"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/kv"
)

const (
	// editOverhead is the number of operations that an Edit needs besides its jobs' own: three counters,
	// the loan, and two of the caller.
	editOverhead = 6
	// failureReserve is half of what [Borrow] lends. The other half stays free for assignments.
	failureReserve = 256 << 10
)

// Entry is a record as it was read from its key.
type Entry struct {
	Record
	ID   string
	Item state.Item // its Revision is 0 if the key did not exist
}

// NewEntry decodes the record in item.
func NewEntry(id string, item state.Item) Entry { return Entry{DecodeRecord(item.Value), id, item} }

// Edit builds one transaction that changes jobs, and keeps the counters of their queue right. Each
// of its methods adds at most one condition. It is not safe for concurrent use.
type Edit struct {
	// Txn is the transaction so far. Callers may add to it.
	Txn *kv.Transaction

	queue *Queue
	facts
	growth int64
	kept   map[time.Duration]int64 // bytes of new outcomes, by their TTL
}

// facts are what a change needs to know about the cluster and the queue.
type facts struct {
	limits   *statepb.Limits // nil if the node has no state
	settings Settings
	now      uint64 // agreed time
	outcomes int64  // bytes of the queue's outcomes
	excess   int64  // bytes of all keys beyond the cluster's quota, negative below it
}

func (f facts) maxBytes() int64 { return f.settings.limit(f.limits.GetStateBytes()) }

// factsIn returns the facts for a change of the queue.
func (q *Queue) factsIn(m *state.Machine) facts {
	usage := m.Usage()
	f := facts{limits: m.Limits(), now: m.EstimatedTime(), outcomes: q.keptBytes(m), excess: usage.Keys - usage.KeysQuota}
	if q.settings != nil {
		f.settings = *q.settings
	} else {
		f.settings = q.storedSettings(m)
	}
	return f
}

// Edit begins a transaction that continues txn. It does not block.
func (q *Queue) Edit(txn *kv.Transaction) *Edit {
	e := &Edit{Txn: txn, queue: q, kept: make(map[time.Duration]int64)}
	_ = q.replica.View(func(m *state.Machine) { e.facts = q.factsIn(m) }) // without a state, Commit fails
	return e
}

// Batch returns for how many jobs one transaction has room, if each needs so many operations or
// conditions.
func (q *Queue) Batch(each int) int {
	var limit uint64
	_ = q.replica.View(func(m *state.Machine) { limit = m.Limits().GetTxnOps() })
	return max((int(limit)-editOverhead)/each, 1)
}

// Borrow lets the transaction use the reserve beyond the cluster's quota, without which a full
// cluster could not work off its jobs. The transaction must store only keys of the queue.
func Borrow() kv.Op { return kv.OpGet("kith/reserve") }

// End deletes a job, and stores its outcome. That takes two operations.
func (e *Edit) End(job Entry, outcome kithtype.JobState) {
	e.remove(job)
	key, ttl := e.queue.Done(job.ID), e.settings.remember(job.Named, e.outcomes > e.maxBytes()/2)
	e.Txn.Then(kv.OpSet(key, []byte(outcome), kv.TTL(ttl)))
	e.kept[ttl] += int64(len(key) + len(outcome) + keyOverhead)
}

// Requeue stores job.Record as a job that may start after the pause. That takes up to three
// operations. A job keeps its position in the queue, unless it was set aside.
func (e *Edit) Requeue(job Entry, pause time.Duration) {
	if pause > 0 {
		job.Due = time.Now().Add(pause).UnixMilli()
		e.Txn.Then(kv.OpSet(e.queue.Wait(job.ID), nil, kv.TTL(pause)))
	}
	e.move(job, e.queue.Job(job.ID))
}

// revive returns a job that was set aside to the queue, with no failures.
func (e *Edit) revive(job Entry) {
	job.Header = Header{Due: time.Now().UnixMilli(), Named: job.Named, Key: job.Key, Limit: job.Limit}
	e.Requeue(job, 0)
}

// SetAside stores job.Record as a job that does not run again. That takes two operations.
func (e *Edit) SetAside(job Entry) { e.move(job, e.queue.Aside(job.ID)) }

// ReserveIsLow reports whether failures have to stop using the reserve of the cluster's quota.
func (e *Edit) ReserveIsLow() bool { return e.excess >= failureReserve }

// MoveToEnd makes a job the youngest of its queue. That takes two operations, and no room.
func (e *Edit) MoveToEnd(job Entry) {
	e.Txn.Then(kv.OpDelete(job.Item.Key))
	e.move(job, job.Item.Key)
}

// Fits reports whether job.Record can be stored. That is so unless value_bytes was lowered.
func (e *Edit) Fits(job Entry) bool {
	job.Error = "" // encode shortens it as needed
	return len(Encode(job.Header))+1+len(job.Args) <= int(e.limits.GetValueBytes())
}

// Postpone delays a job without storing its record. That takes one operation.
func (e *Edit) Postpone(job Entry, pause time.Duration) {
	e.Txn.If(kv.IfRevision(kv.Revision(job.Item.Revision)).Of(job.Item.Key))
	e.Txn.Then(kv.OpSet(e.queue.Wait(job.ID), nil, kv.TTL(pause)))
}

func (e *Edit) move(job Entry, to string) {
	limit := int(e.limits.GetValueBytes())
	if e.excess >= 0 { // errors must not use up the reserve
		limit = min(limit, len(job.Item.Value)+headerRoom/4)
	}
	value := job.encode(limit)

	if job.Item.Key == to {
		e.release(job)
	} else {
		e.remove(job)
	}
	e.Txn.Then(kv.OpSet(to, value))
	e.growth += e.queue.cost(job.ID, value)
}

func (e *Edit) remove(job Entry) {
	e.release(job)
	e.Txn.Then(kv.OpDelete(job.Item.Key))
}

// release uncounts the stored version of a job, which must not have changed.
func (e *Edit) release(job Entry) {
	e.Txn.If(kv.IfRevision(kv.Revision(job.Item.Revision)).Of(job.Item.Key))
	e.growth -= e.queue.cost(job.ID, job.Item.Value)
}

// Commit adds the changes of the counters, and commits the transaction. Call it once.
func (e *Edit) Commit(ctx context.Context) (kv.TxnResult, error) {
	if e.growth != 0 {
		e.Txn.Then(kv.OpAdd(e.queue.Bytes(), e.growth))
	}
	for ttl, size := range e.kept {
		// One counter serves the outcomes of an eighth of their TTL, and expires with the last one.
		step := uint64(ttl.Milliseconds()/8 + 1)
		end := ((e.now+uint64(ttl.Milliseconds()))/step + 1) * step
		lifetime := kv.TTL(time.Duration(end-e.now) * time.Millisecond)
		e.Txn.Then(kv.OpAdd(e.queue.kept()+strconv.FormatUint(end, 10), size, lifetime))
	}
	return e.queue.store.Commit(ctx, e.Txn)
}

// Miscount returns by how much the counter of a queue is too low. That is 0, unless keys of the
// queue were changed by hand, or one transaction has added an ID twice.
func (k Keys) Miscount(r Reader) int64 {
	var sum int64
	for _, prefix := range []string{k.Job(""), k.Aside("")} {
		for id, item := range below(r, prefix, "") {
			sum += k.cost(id, item.Value)
		}
	}
	return sum - k.recordBytes(r)
}

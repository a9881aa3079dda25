package state

import "github.com/kith-go/kith/internal/raft/state/statepb"

// Result is the result of a command. Every node stores it (S8), but only the proposer and snapshots
// read it. So a transaction's result is stored as a plain value, and converted to a message on
// demand. A Result is never modified.
type Result struct {
	// message holds a refusal, a result from a snapshot, or the result of a command that is not a
	// transaction. If it is set, the other fields are zero.
	message *statepb.Result

	// These are as in statepb.Result.
	code             statepb.Result_Code
	failed           uint32
	revision, actual uint64
	ops              []opResult
}

// opResult is a statepb.OpResult. A get has found its key if there is a revision.
type opResult struct {
	previous, deleted uint64
	revision, created uint64
	value             []byte
	sum               int64
	ttl               uint64
}

// ResultOf returns the result with this message, which it retains.
func ResultOf(message *statepb.Result) Result { return Result{message: message} }

// Code returns the result's code, without building the message.
func (r Result) Code() statepb.Result_Code {
	if r.message != nil {
		return r.message.Code
	}
	return r.code
}

// Message returns the result as a message, which is read-only.
func (r Result) Message() *statepb.Result {
	if r.message != nil {
		return r.message
	}

	m := newMessage(len(r.ops))
	m.Code, m.Failed, m.Revision, m.Actual = r.code, r.failed, r.revision, r.actual
	for i, op := range r.ops {
		to := m.Ops[i]
		to.Previous, to.Deleted = op.previous, op.deleted
		to.Found, to.Value, to.Revision, to.Created = op.revision != 0, op.value, op.revision, op.created
		to.Sum, to.TtlMs = op.sum, op.ttl
	}
	return m
}

// newMessage returns an empty result of n operations. If n is 1, it allocates only once.
func newMessage(n int) *statepb.Result {
	all := new(struct {
		statepb.Result
		ops   [1]*statepb.OpResult
		first statepb.OpResult
	})
	all.ops[0] = &all.first
	all.Ops = all.ops[:min(n, 1)]
	for len(all.Ops) < n {
		all.Ops = append(all.Ops, new(statepb.OpResult))
	}
	return &all.Result
}

// valueBytes returns the size of the values that gets have returned.
func (r Result) valueBytes() (size int) {
	for _, op := range r.message.GetOps() {
		size += len(op.Value)
	}
	for i := range r.ops {
		size += len(r.ops[i].value)
	}
	return size
}

// opResults is memory for the results of all operations in a batch. Its proposer acknowledges them at
// about the same time.
type opResults []opResult

func newOpResults(b *statepb.Batch) opResults {
	n := 0
	for _, c := range b.Commands {
		txn := c.GetTxn()
		n += max(len(txn.GetThen()), len(txn.GetOtherwise()))
	}
	return make(opResults, n)
}

// take returns the next n results, which are zero.
func (r *opResults) take(n int) (taken []opResult) {
	taken, *r = (*r)[:n], (*r)[n:]
	return taken
}

package kv

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// MaxTxn limits the size of a transaction in bytes: its keys, values and conditions, and a few
// bytes for each of them. A large transaction delays all other writes while it is replicated.
const MaxTxn = 8 << 20

// Transaction is a set of operations that take effect together, as one change with one revision.
// [Store.Commit] executes it, and you can commit the same transaction several times. Do not modify
// values and conditions before Commit has returned. Building a transaction is not safe for
// concurrent use.
type Transaction struct {
	conditions      []Condition
	then, otherwise []Op
}

// Op is an operation of a transaction: see [OpSet], [OpAdd], [OpDelete], [OpDeletePrefix] and
// [OpGet]. The zero Op is invalid.
type Op struct {
	encoded   *statepb.Op
	ephemeral bool
	err       error // why the operation is invalid; Commit returns it
}

// OpSet writes a key.
func OpSet(key string, value []byte, lifetimes ...Lifetime) Op {
	op := Op{encoded: &statepb.Op{Kind: statepb.Op_SET, Key: key, Value: value}}
	for _, l := range lifetimes {
		op.setLifetime(l)
	}
	return op
}

func (op *Op) setLifetime(l Lifetime) {
	switch {
	case l.ephemeral:
		op.ephemeral = true
	case l.ttl <= 0:
		op.err = fmt.Errorf("%w: a TTL of %v", ErrInvalid, l.ttl)
	default:
		op.encoded.TtlMs = uint64((l.ttl-1)/time.Millisecond) + 1 // rounded up
	}
}

// OpDelete deletes a key if it exists.
func OpDelete(key string) Op {
	return Op{encoded: &statepb.Op{Kind: statepb.Op_DELETE, Key: key}}
}

// OpDeletePrefix deletes all keys that begin with prefix.
func OpDeletePrefix(prefix string) Op {
	return Op{encoded: &statepb.Op{Kind: statepb.Op_DELETE_PREFIX, Key: prefix}}
}

// OpGet reads a key. One transaction reads at most 1 MiB.
func OpGet(key string) Op { return Op{encoded: &statepb.Op{Kind: statepb.Op_GET, Key: key}} }

// Txn returns an empty transaction.
//
//	kv.Txn().If(kv.IfRevision(5).Of("a")).Then(kv.OpSet("a", v), kv.OpDelete("b")).Else(kv.OpGet("a"))
func Txn() *Transaction { return new(Transaction) }

// If adds conditions. Use [Condition.Of] to say which key each is about.
func (t *Transaction) If(conditions ...Condition) *Transaction {
	t.conditions = append(t.conditions, conditions...)
	return t
}

// Then adds operations that are executed in order if all conditions hold. Each sees the effects of
// the ones before it.
func (t *Transaction) Then(ops ...Op) *Transaction {
	t.then = append(t.then, ops...)
	return t
}

// Else adds operations that are executed in order if a condition does not hold.
func (t *Transaction) Else(ops ...Op) *Transaction {
	t.otherwise = append(t.otherwise, ops...)
	return t
}

// Len returns how many conditions and operations were passed to If, Then and Else. The cluster's limit
// txn_ops applies to each of these numbers.
func (t *Transaction) Len() (conditions, then, otherwise int) {
	return len(t.conditions), len(t.then), len(t.otherwise)
}

// Clone returns a copy of t. Adding to one of them does not change the other. They share the values
// of their operations.
func (t *Transaction) Clone() *Transaction {
	return &Transaction{
		conditions: slices.Clone(t.conditions),
		then:       slices.Clone(t.then),
		otherwise:  slices.Clone(t.otherwise),
	}
}

// TxnResult is the result of a transaction.
type TxnResult struct {
	// Succeeded is true if all conditions held and the operations of Then were executed. If it is false,
	// the operations of Else were executed.
	Succeeded bool
	// Revision is the revision of the change, or the cluster's current revision if nothing changed.
	Revision Revision
	// Results has one element for each operation that was executed.
	Results []OpResult
	// Failed is the first condition that did not hold, nil if Succeeded is true.
	Failed *FailedCondition
}

// FailedCondition is a condition of a transaction that did not hold.
type FailedCondition struct {
	// Index is the condition's position among all conditions passed to [Transaction.If], starting at
	// 0.
	Index int
	// Condition is the condition itself.
	Condition Condition
	// Actual has the same meaning as in [ConflictError]. It is 0 for [IfHeld].
	Actual Revision
}

// String says what the condition wanted, and what it found.
func (f FailedCondition) String() string { return f.Condition.explain(f.Actual) }

// failed returns the condition of t that has failed according to r, or nil if all conditions held.
func (t *Transaction) failed(r *statepb.Result) *FailedCondition {
	if r.Code == statepb.Result_OK {
		return nil
	}
	i := int(r.Failed) - 1
	return &FailedCondition{Index: i, Condition: t.conditions[i], Actual: Revision(r.Actual)}
}

// OpResult is the result of one operation.
type OpResult struct {
	// Previous is the key's revision before OpSet, OpAdd or OpDelete, 0 if it did not exist.
	Previous Revision
	// Deleted is the number of keys that OpDelete or OpDeletePrefix deleted.
	Deleted int
	// Found is true if the key of OpGet exists. The next three fields are set in this case.
	Found bool
	Value []byte // owned by the caller
	// Revision is the revision of the key's last change, and Created the revision of its creation.
	Revision, Created Revision
	// Sum and TTL are the result of OpAdd, as in [AddResult].
	Sum int64         `json:",omitzero"`
	TTL time.Duration `json:",omitzero"`
}

// Commit executes the transaction. It blocks until the transaction is on the disks of a majority and applied on this
// node, or until ctx or the node ends. If a condition does not hold there is no error, but [TxnResult.Succeeded] is
// false, and [TxnResult.Failed] names it. Errors are ErrInvalid, ErrTooLarge, ErrQuota, a *BoundError
// and the errors of all calls to the cluster.
func (s *Store) Commit(ctx context.Context, t *Transaction) (TxnResult, error) {
	if t == nil {
		return TxnResult{}, notDone("commit", "", fmt.Errorf("%w: the transaction is nil", ErrInvalid))
	}

	r, err := s.commit(ctx, "commit", "", t)
	if err != nil {
		return TxnResult{}, err
	}
	result := TxnResult{
		Succeeded: r.Code == statepb.Result_OK,
		Revision:  Revision(r.Revision),
		Results:   make([]OpResult, len(r.Ops)),
		Failed:    t.failed(r),
	}
	for i, o := range r.Ops {
		result.Results[i] = OpResult{
			Previous: Revision(o.Previous), Deleted: int(o.Deleted), Found: o.Found,
			Value: bytes.Clone(o.Value), Revision: Revision(o.Revision), Created: Revision(o.Created),
			Sum: o.Sum, TTL: millis(o.TtlMs),
		}
	}
	return result, nil
}

// txnCommand combines the protobuf messages of a transaction, so that they need only one
// allocation.
type txnCommand struct {
	command statepb.Command
	op      statepb.Command_Txn
	txn     statepb.Txn
	then    [1]*statepb.Op // enough for most transactions
}

// encode returns t for the log. It opens this node's session if t writes ephemeral keys.
func (s *Store) encode(ctx context.Context, t *Transaction) (*statepb.Command, error) {
	all := new(txnCommand)
	txn := &all.txn
	all.command.Op, all.op.Txn = &all.op, txn

	for _, c := range t.conditions {
		if c.encoded == nil {
			return nil, fmt.Errorf("%w: empty condition: it is the zero value, or IfHeld got a nil or zero holder", ErrInvalid)
		}
		txn.Conditions = append(txn.Conditions, c.encoded)
	}
	var err error
	if txn.Then, err = s.appendOps(ctx, all.then[:0], t.then); err == nil {
		txn.Otherwise, err = s.appendOps(ctx, nil, t.otherwise)
	}
	return &all.command, err
}

func (s *Store) appendOps(ctx context.Context, encoded []*statepb.Op, ops []Op) ([]*statepb.Op, error) {
	encoded = slices.Grow(encoded, len(ops))
	for _, op := range ops {
		if op.encoded == nil {
			return nil, fmt.Errorf("%w: empty operation", ErrInvalid)
		}
		if op.err != nil {
			return nil, op.err
		}
		if op.ephemeral {
			session, err := s.replica.Session(ctx)
			if err != nil {
				return nil, err
			}
			op.encoded = op.encoded.InSession(session.ID) // a copy: t may be committed several times
		}
		encoded = append(encoded, op.encoded)
	}
	return encoded, nil
}

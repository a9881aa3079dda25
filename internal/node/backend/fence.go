package backend

import (
	"context"
	"fmt"
	"slices"

	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kv"
)

// CommitFenced commits a transaction whose first conditions are these fences. They guard both
// branches: if one does not hold, nothing is applied and the error is kv.ErrNotHeld.
func (s State) CommitFenced(ctx context.Context, txn *kv.Transaction, fences []kv.Condition) (kv.TxnResult, error) {
	return kv.NewStore(fencedReplica{s.replica, fences}).Commit(ctx, txn)
}

// fencedReplica commits transactions whose first conditions are fences.
type fencedReplica struct {
	replica.Replica
	fences []kv.Condition
}

// Propose implements replica.Replica for commands that are transactions.
func (r fencedReplica) Propose(ctx context.Context, cmd *statepb.Command) (*statepb.Result, error) {
	txn := cmd.GetTxn()
	if len(r.fences) == 0 || !slices.ContainsFunc(txn.Otherwise, isWrite) {
		return r.commit(ctx, txn)
	}

	if slices.ContainsFunc(txn.Conditions[len(r.fences):], isFence) {
		return nil, notDone(fmt.Errorf(`%w: a transaction with %s and a condition "held" cannot write in "else"`,
			kv.ErrInvalid, httpwire.FenceParameter))
	}
	return r.commitBranches(ctx, txn)
}

// commitBranches commits each branch as a separate transaction, because the state machine would
// also apply the Else branch after a failed fence. The transaction for Else is conditional on the
// revision of the key whose condition has failed: at that revision, the condition still fails. A
// condition on a prefix that has failed once fails for good.
func (r fencedReplica) commitBranches(ctx context.Context, txn *statepb.Txn) (*statepb.Result, error) {
	for {
		first, err := r.commit(ctx, &statepb.Txn{Conditions: txn.Conditions, Then: txn.Then})
		if err != nil || first.Code != statepb.Result_CONDITION_FAILED {
			return first, err
		}

		conditions := slices.Clone(txn.Conditions[:len(r.fences)])
		if failed := txn.Conditions[first.Failed-1]; failed.Test != statepb.Condition_PREFIX_UNCHANGED {
			conditions = append(conditions, &statepb.Condition{
				Test:     statepb.Condition_KEY_AT,
				Name:     failed.Name,
				Revision: first.Actual,
			})
		}
		second, err := r.commit(ctx, &statepb.Txn{Conditions: conditions, Then: txn.Otherwise})

		switch {
		case err != nil:
			return nil, err
		case second.Code == statepb.Result_OK:
			return &statepb.Result{
				Code:     first.Code,
				Revision: second.Revision,
				Ops:      second.Ops,
				Failed:   first.Failed,
				Actual:   first.Actual,
			}, nil
		case second.Code != statepb.Result_CONDITION_FAILED:
			return second, nil
		}
	}
}

// commit proposes txn, and turns a failed fence into an error.
func (r fencedReplica) commit(ctx context.Context, txn *statepb.Txn) (*statepb.Result, error) {
	result, err := r.Replica.Propose(ctx, txnCommand(txn))
	if result.GetCode() == statepb.Result_CONDITION_FAILED && int(result.Failed) <= len(r.fences) {
		return nil, notDone(fmt.Errorf("%w: wanted %s", kv.ErrNotHeld, r.fences[result.Failed-1]))
	}
	return result, err
}

func txnCommand(txn *statepb.Txn) *statepb.Command {
	return &statepb.Command{Op: &statepb.Command_Txn{Txn: txn}}
}

func isWrite(op *statepb.Op) bool { return op.Kind != statepb.Op_GET }

func isFence(c *statepb.Condition) bool { return c.Test == statepb.Condition_SLOT_HOLDS }

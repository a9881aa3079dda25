package main

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/transport"
)

// checkWorkersCount refuses a file whose shard count differs from the count of the running workers.
func checkWorkersCount(ctx context.Context, c *client.Client, f journal.File) error {
	if set, err := c.ShardSet(ctx, f.Set); err == nil && set.Count != f.Count {
		return fmt.Errorf("the file is for %d shards, and the workers use %d", f.Count, set.Count)
	}
	return nil
}

// checkImport returns why importJournal would fail if the shard had no owner. It changes nothing.
func checkImport(ctx context.Context, c *client.Client, f journal.File, force bool) error {
	if err := checkWorkersCount(ctx, c, f); err != nil {
		return err
	}
	plan, err := journal.PlanImport(ctx, journalStore(c, f.Set), f, force)
	if err != nil {
		return err
	}

	limits, err := c.Limits(ctx)
	if err != nil {
		return err
	}
	for _, ops := range plan.Txns {
		if err := checkImportTxn(ops, limits); err != nil {
			return err
		}
	}

	need, free := plan.Growth(), int64(limits.StateBytes)-usedQuota(ctx, c, f.Set)
	if need <= max(free, 0) {
		return ctx.Err()
	}

	// If the caller may not read the former copies, skip the check: their space may be enough.
	borrowed, err := journal.BorrowedBytes(ctx, journalStore(c, f.Set))
	if free = max(free+borrowed, 0); err == nil && need > free {
		return fmt.Errorf("%w: the import needs %d bytes, and the limit state_bytes leaves %d", kv.ErrQuota, need, free)
	}
	return ctx.Err()
}

// usedQuota returns how much of state_bytes the keys use, or 0 if the agent does not report it.
func usedQuota(ctx context.Context, c *client.Client, set string) int64 {
	page, err := c.List(ctx, journal.SetPrefix(set), "", 1)
	if err != nil {
		return 0
	}
	status, err := statusAt(ctx, c, page.Revision)
	if err != nil || status.Consensus == nil {
		return 0
	}

	var checkup kithtype.Checkup
	reply, err := c.Request(ctx, status.Name, transport.SubjectCheckup, nil, client.CallOptions{})
	if err != nil || json.Unmarshal(reply.Body, &checkup) != nil {
		return 0
	}
	return status.Consensus.StateBytes - int64(checkup.LockBytes)
}

// statusAt waits for a status that includes a revision. An agent renews its status only at each tick.
func statusAt(ctx context.Context, c *client.Client, revision kv.Revision) (client.Status, error) {
	backoff := retry.Backoff{Min: 10 * time.Millisecond, Max: time.Second}
	for {
		status, err := c.Status(ctx)
		if err != nil || status.Consensus == nil || status.Consensus.Revision >= uint64(revision) {
			return status, err
		}
		if !backoff.Sleep(ctx) {
			return status, ctx.Err()
		}
	}
}

// checkImportTxn applies the limits that the agent and the cluster have for one transaction.
func checkImportTxn(ops []journal.Op, limits kithtype.Limits) error {
	if uint64(len(ops)) > limits.TxnOps {
		return fmt.Errorf("%w: %d operations, the limit txn_ops is %d", kv.ErrTooLarge, len(ops), limits.TxnOps)
	}

	size := 0
	for _, op := range ops {
		if uint64(len(op.Key)) > limits.KeyBytes {
			return fmt.Errorf("%w: a key of %d bytes, the limit key_bytes is %d", kv.ErrTooLarge, len(op.Key), limits.KeyBytes)
		}
		value, _ := json.Marshal(client.Value(op.Value)) // never fails
		size += len(op.Key) + len(value)
	}
	if size > client.MaxTxnBody {
		return fmt.Errorf("%w: a request of %d bytes, the limit is %d", kv.ErrTooLarge, size, client.MaxTxnBody)
	}
	return nil
}

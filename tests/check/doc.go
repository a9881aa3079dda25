// Package check records the results that concurrent clients of a cluster get, while nodes are
// killed, paused and cut off, and checks them against kith's guarantees.
//
//	r := check.NewRecorder()
//	w := check.Workload{Seed: seed, Clients: 5, Keys: 8, Mix: check.SingleKey(), Timeout: time.Second}
//	w.Run(ctx, r, func(client int) check.Client { return dial(client) }) // while nodes are killed
//	for i, c := range nodes { // to find writes that were lost
//		r.Do(ctx, i, c, check.Op{Kind: check.All})
//	}
//	check.Verify(t, "go test -run TestFaults", r)
//
// # Histories
//
// An operation took effect, if it did, at one moment between its call and its return. One
// of unknown outcome, or without a return, took effect at any moment after its call, or
// never. Order is that of a counter and not of a clock, since in virtual time many things
// happen in the same nanosecond.
//
// # Checkers
//
//   - linearizable: porcupine finds an order of the operations that explains all results.
//     It searches sets of keys separately if no operation uses keys of both.
//   - revisions: the order of changes by revision must agree with real time, across all keys.
//     No search is needed.
//   - watches: watchers receive all changes, in order, and gaps are announced.
//   - locks: never too many holders, order of arrival, growing tokens, no slots that disappear,
//     and guarded writes only while the slot is held.
//
// The values that a history writes to one key must differ: the checkers recognise a write by
// its value. Keys that disappear by themselves (a TTL, the end of a session) are recorded as a
// Delete that never returns, called when that can first happen. Additions have a model of their own: see [Counter].
package check

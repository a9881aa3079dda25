package main

import (
	"context"
	"fmt"

	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
)

// eventsPerSnapshot is the number of small writes after which a journal stores a snapshot.
const eventsPerSnapshot = 64

// These have the sizes of a journal's snapshot and head in this benchmark.
var snapshotValue, headValue = make([]byte, 10<<10), make([]byte, 64)

// journalKeys writes the keys of one journal with plain puts, and keeps no state of a shard. It is
// for one goroutine.
type journalKeys struct {
	store  *kv.Store
	shard  *shard.Shard
	prefix string
	events int // written so far
}

// put writes an event to a new key. At times it first replaces all keys with a snapshot.
func (k *journalKeys) put(ctx context.Context, event []byte) error {
	held, head := kv.IfHeld(k.shard), k.prefix+"head"
	generation, n := fmt.Sprintf("%s%010d/", k.prefix, k.events/eventsPerSnapshot), k.events%eventsPerSnapshot

	if n == 0 {
		snapshot := kv.Txn().If(held).Then(
			kv.OpDeletePrefix(k.prefix),
			kv.OpSet(generation+"snapshot/0000000000", snapshotValue),
			kv.OpSet(head, headValue),
		)
		if _, err := k.store.Commit(ctx, snapshot); err != nil {
			return err
		}
	}

	k.events++
	_, err := k.store.Set(ctx, fmt.Sprintf("%sevents/%010d", generation, n), event, held, kv.IfExists().Of(head))
	return err
}

package main

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/kith-go/kith/bench/harness"
)

const (
	updates operation = "updates"
	// oneKey is the variant of updates. The leader serves its callers.
	oneKey        harness.Variant = "of one key"
	updateCallers                 = 64
)

// updater is implemented by connections that can read, modify and write a key atomically.
type updater interface {
	// update writes what fn makes of the key's value, which is empty at first. It retries after conflicts.
	update(ctx context.Context, key string, fn func(old []byte) []byte) error
}

// increment adds one to the counter that all callers share.
func increment(ctx context.Context, to conn) error {
	u, ok := to.(updater)
	if !ok {
		return fmt.Errorf("%T cannot update", to)
	}

	return u.update(ctx, "counter", func(old []byte) []byte {
		value := make([]byte, valueSize)
		copy(value, old)
		binary.LittleEndian.PutUint64(value, binary.LittleEndian.Uint64(value)+1)
		return value
	})
}

// measureUpdates measures the systems whose API retries an update: embedded kith, and etcd.
func (b *bench) measureUpdates() error {
	return b.report.MeasureRounds(b.Rounds, b.systemsNamed("kith", harness.Baseline, "etcd"), func(sys *harness.System) []harness.Case {
		c := harness.Case{System: sys, Op: string(updates), Variant: oneKey, Callers: updateCallers}
		if !b.filter.MatchCase(c) {
			return nil
		}
		return []harness.Case{c}
	}, b.sample)
}

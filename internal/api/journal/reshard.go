package journal

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"

	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/kv"
)

// KeyHash returns the number whose remainder is the shard of a key; see shard.Of.
func KeyHash(key string) uint64 {
	var short [128]byte // avoids an allocation
	sum := sha256.Sum256(append(short[:0], key...))
	return binary.BigEndian.Uint64(sum[:])
}

// reshardKey exists while the journals of another count, which is its value, are incomplete. The
// leading zero makes it the first key of the set, so that StoredCount still returns count.
func reshardKey(set string, count int) string {
	return fmt.Sprintf("%s0%d/reshard", SetPrefix(set), count)
}

// Split is the function of shard.Reshard.
type Split[State any] func(from *State, to func(key string) *State)

// Reshard is shard.Reshard. It writes the new journals beside the old ones, and then deletes those
// in one change.
func Reshard[State, Event any](ctx context.Context, a Admin, apply Apply[State, Event], split Split[State]) error {
	if err := cmp.Or(CheckType[State]("state"), CheckType[Event]("event")); err != nil {
		return refused(err)
	}

	unlock, err := a.Lock(ctx, "kith/reshard/"+a.Set)
	if err != nil {
		return refused(err)
	}
	defer unlock()

	old, undo, err := a.inspect(ctx)
	if err != nil || old == 0 || old == a.Count && undo == nil {
		return refused(err)
	}

	fence, release, err := a.StopWorkers(ctx)
	if err != nil {
		if old == a.Count { // only the cleanup has to wait
			return nil
		}
		return refused(err)
	}
	defer release()

	// The lock may have passed to another call meanwhile. So prove that the fence holds, and look again.
	if err := commitAll(ctx, a.Store, fence, []Op{{Kind: OpGet, Key: reshardKey(a.Set, old)}}); err != nil {
		return refused(err)
	}
	if old, undo, err = a.inspect(ctx); undo != nil {
		err = commitAll(ctx, a.Store, fence, undo)
	}
	if err != nil || old == 0 || old == a.Count {
		return refused(err)
	}

	parts, err := divide(ctx, a, old, apply, split)
	if err != nil {
		return refused(err)
	}
	return replaceAll(ctx, a, fence, old, parts)
}

// inspect returns the stored count, and the operations that undo an interrupted Reshard.
func (a Admin) inspect(ctx context.Context) (count int, undo []Op, err error) {
	if count, err = StoredCount(ctx, a.Store, a.Set); err != nil {
		return 0, nil, err
	}
	marks, err := a.Store.List(ctx, reshardKey(a.Set, count), 1)
	if err != nil || len(marks) == 0 {
		return count, nil, err
	}

	unfinished, err := strconv.Atoi(string(marks[0].Value))
	if err != nil || unfinished == count {
		return 0, nil, unreadable(marks[0].Key, errForeignKey)
	}
	return count, a.finish(count, unfinished), nil
}

// finish returns the operations that end a Reshard from the count old, by deleting the journals of
// one of its two counts.
func (a Admin) finish(old, drop int) []Op {
	return []Op{
		{Kind: OpDeletePrefix, Key: fmt.Sprint(SetPrefix(a.Set), drop, "/")},
		{Kind: OpDeletePrefix, Key: reshardKey(a.Set, old)},
	}
}

// part is the journal of a new shard.
type part[State any] struct {
	state    *State     // nil if it has no key
	receipts []*receipt // with times up to 0, which is the present
}

// divide reads the journals of the old count, and returns those of the new one.
func divide[State, Event any](ctx context.Context, a Admin, old int, apply Apply[State, Event], split Split[State]) ([]part[State], error) {
	parts := make([]part[State], a.Count)
	to := func(key string) *State {
		p := &parts[KeyHash(key)%uint64(a.Count)]
		if p.state == nil {
			p.state = new(State)
			makeMap(p.state)
		}
		return p.state
	}

	for index := range old {
		k := keysOf(a.Set, old, index)
		stored, err := k.read(ctx, a.Store)
		if err != nil {
			return nil, err
		}
		if stored.revision == 0 {
			continue
		}

		state, receipts, err := apply.replay(k, stored)
		if err != nil {
			return nil, err
		}
		if err := protect(func() error { split(state, to); return nil }); err != nil {
			return nil, fmt.Errorf("%w: split shard %d: %w", outcome.ErrInvalid, index, err)
		}

		now := latest(receipts)
		for _, r := range receipts {
			r.time -= now
			first, step := heirs(r.keyHash, index, old, a.Count)
			for i := first; i < a.Count; i += step {
				parts[i].receipts = append(parts[i].receipts, r)
			}
		}
	}
	return parts, nil
}

// heirs returns the new shards that must know a request to an old one, as the first index and the
// distance between them: the shard of its key, or else all that can get keys of the old shard.
func heirs(keyHash uint64, index, old, count int) (first, step int) {
	if keyHash != 0 && keyHash%uint64(old) == uint64(index) {
		return int(keyHash % uint64(count)), count
	}

	for step = count; old != 0; { // the greatest common divisor
		step, old = old, step%old
	}
	return index % step, step
}

func (p part[State]) snapshot() (data []byte, err error) {
	if p.state != nil {
		if data, _, err = encode(p.state); err != nil {
			return nil, err
		}
	}

	slices.SortStableFunc(p.receipts, func(a, b *receipt) int { return cmp.Compare(a.time, b.time) })
	for _, r := range p.receipts {
		shifted := *r
		shifted.time += 1 - p.receipts[0].time
		data = appendReceipts(data, &shifted)
	}
	return data, nil
}

// replaceAll replaces the journals of the old count by parts.
func replaceAll[State any](ctx context.Context, a Admin, fence kv.Holder, old int, parts []part[State]) error {
	limits, err := a.Store.Limits(ctx)
	if err != nil {
		return refused(err)
	}

	var ops []Op
	for index, p := range parts {
		snapshot, err := p.snapshot()
		if err != nil {
			return refused(fmt.Errorf("%w: encode the new shard %d: %w", outcome.ErrInvalid, index, err))
		}

		if k := keysOf(a.Set, a.Count, index); len(snapshot) > 0 || index == 0 { // one key records the count
			ops = append(append(ops, k.values(1, snapshot, nil, limits)...), k.setHead(headOf(1, snapshot)))
		}
	}

	// Each transaction has the mark, because one without a reply can take effect after the cleanup.
	mark := Op{Kind: OpSet, Key: reshardKey(a.Set, old), Value: []byte(strconv.Itoa(a.Count))}
	txns := pack(ops, limits)
	for i := range len(txns) - 1 {
		txns[i] = append(txns[i], mark)
	}
	txns[len(txns)-1] = append(txns[len(txns)-1], a.finish(old, old)...)
	err = commitAll(ctx, a.Store, fence, txns...)
	if outcome.Of(err) == outcome.NotDone {
		_ = commitAll(ctx, a.Store, fence, a.finish(old, a.Count)) // or the next call frees that room
	}
	return err
}

package journal

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/wakeup"
)

// KeyHash returns the hash of a key. The key's shard is the hash modulo the number of shards; see
// shard.Of.
func KeyHash(key string) uint64 {
	var short [128]byte // avoids an allocation
	sum := sha256.Sum256(append(short[:0], key...))
	return binary.BigEndian.Uint64(sum[:])
}

// reshardKey returns the key that exists while the journals for a new count are incomplete. Its
// value is the new count. The leading zero makes it the first key of the set, so that StoredCount
// still returns the old count.
func reshardKey(set string, count int) string {
	return fmt.Sprintf("%s0%d/reshard", SetPrefix(set), count)
}

// After a full stop, workers stay in their group until their sessions end. Reshard checks every
// workersPoll whether they have gone. workersPatience outlasts the longest session of a node.
const workersPoll, workersPatience = 500 * time.Millisecond, 70 * time.Second

// Split is the function of shard.Reshard.
type Split[State any] func(from *State, to func(key string) *State)

// Reshard is shard.Reshard. It writes the new journals beside the old ones, and then deletes the
// old journals in one change. allowed names the losses that are intended.
func Reshard[State, Event any](ctx context.Context, a Admin, apply Apply[State, Event], split Split[State], allowed []string) error {
	if err := cmp.Or(CheckType[State]("state"), CheckType[Event]("event")); err != nil {
		return refused(err)
	}

	err := tryReshard(ctx, a, apply, split, allowed)
	for end := time.Now().Add(workersPatience); errors.Is(err, ErrWorkers) && time.Now().Before(end) && wakeup.Sleep(ctx, workersPoll); {
		if next := tryReshard(ctx, a, apply, split, allowed); ctx.Err() == nil || outcome.Of(next) != outcome.NotDone {
			err = next
		}
	}
	return err
}

func tryReshard[State, Event any](ctx context.Context, a Admin, apply Apply[State, Event], split Split[State], allowed []string) error {
	unlock, err := a.lock(ctx)
	if err != nil {
		return refused(err)
	}
	defer unlock()

	old, undo, err := a.inspect(ctx)
	if err != nil || old == 0 || old == a.Count && undo == nil {
		return refused(err)
	}

	s, err := a.stop(ctx)
	if err != nil {
		if old == a.Count { // only the cleanup has to wait
			return nil
		}
		return refused(err)
	}
	defer s.release()
	if s.stored == 0 || s.stored == a.Count {
		return nil
	}

	audit := newAudit()
	parts, err := divide(ctx, a, s.stored, apply, split, audit)
	if err != nil {
		return refused(err)
	}
	journals, err := encodeParts(s, parts)
	if err != nil {
		return refused(err)
	}

	losses := audit.losses(s.stored)
	if err := audit.check(losses, allowed); err != nil {
		return refused(err)
	}
	return s.convert(ctx, journals, len(losses) > 0)
}

// convert replaces the stored journals, and keeps them as the former copy if that fits. lossy means
// that the new journals lack data.
func (s stopped) convert(ctx context.Context, journals []Op, lossy bool) error {
	earlier, err := s.readCopy(ctx)
	if err != nil && !errors.Is(err, ErrNoCopy) {
		return refused(err)
	}
	next, err := s.nextCopy(ctx, earlier, journals, lossy)
	if err != nil {
		return refused(err)
	}

	switch err = s.switchOver(ctx, journals, earlier, next); {
	case err == nil:
		s.settleCopy(ctx, next)
	case outcome.Of(err) == outcome.NotDone:
		s.settleCopy(ctx, earlier)
	}
	return err // after an unknown outcome either copy may be the right one, and the manifest says which
}

// settleCopy calls keepOnly and only logs a failure, which must not fail the Reshard.
func (s stopped) settleCopy(ctx context.Context, c formerCopy) {
	if err := s.keepOnly(ctx, c); err != nil {
		s.Log.Warn("cannot update the former journals after a reshard", "shards", s.Set, "error", err)
	}
}

// switchOver replaces the journals in one of three ways, and uses the first way that fits into the
// quota. Wherever it is interrupted, the set has the copy that belongs to its journals, or no copy.
func (s stopped) switchOver(ctx context.Context, journals []Op, earlier, next formerCopy) (err error) {
	atOnce := func(changeCopy Op) error {
		return s.replaceAll(ctx, journals, []Op{keepCopies}, []Op{changeCopy})
	}

	// First way: the next copy replaces the earlier copy.
	if next.Area != earlier.Area {
		err = s.writeArea(ctx, next)
	}
	switch {
	case err == nil:
		if err := atOnce(s.setManifest(next.manifest)); !errors.Is(err, outcome.ErrQuota) {
			return err
		}
	case errors.Is(err, outcome.ErrNoQuorum), errors.Is(err, outcome.ErrUnknown): // it may well fit
		return refused(err)
	}

	// Second way: keep no copy, and delete the earlier copy together with the old journals.
	if err := s.commit(ctx, []Op{s.dropArea(1 - earlier.Area)}); err != nil {
		return refused(err)
	}
	if err := atOnce(s.dropCopy()); !errors.Is(err, outcome.ErrQuota) {
		return err
	}

	// Third way: delete the copy first, and let the new journals displace the copies of other sets.
	if err := s.commit(ctx, []Op{s.dropCopy()}); err != nil {
		return refused(err)
	}
	return s.replaceAll(ctx, journals, nil, nil)
}

// nextCopy returns the former copy that the set is to have after convert.
func (s stopped) nextCopy(ctx context.Context, earlier formerCopy, journals []Op, lossy bool) (formerCopy, error) {
	current, err := s.list(ctx, SetPrefix(s.Set))
	if err != nil {
		return formerCopy{}, err
	}
	m := manifest{
		Area:      1 - earlier.Area,
		Count:     s.stored,
		Digest:    digestOf(current),
		Successor: digestOf(journals),
		Lossy:     lossy,
	}

	// If the previous reshard lost data and the journals have not changed since, keep the earlier
	// copy. It is the only copy that has all the data.
	if earlier.Lossy && m.Digest == earlier.Successor {
		earlier.Successor = m.Successor
		return earlier, nil
	}
	return formerCopy{manifest: m, journals: current}, nil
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
func divide[State, Event any](ctx context.Context, a Admin, old int, apply Apply[State, Event], split Split[State], audit *audit) ([]part[State], error) {
	parts := make([]part[State], a.Count)
	var index int
	to := func(key string) *State {
		hash := KeyHash(key)
		audit.addKey(key, hash, index, old)

		p := &parts[hash%uint64(a.Count)]
		if p.state == nil {
			p.state = new(State)
			makeMap(p.state)
		}
		return p.state
	}

	for index = range old {
		k := keysOf(a.Set, old, index)
		stored, err := k.read(ctx, a.Store)
		if err != nil {
			return nil, err
		}
		if stored.revision == 0 {
			continue
		}

		l, err := apply.load(k, stored, new(Hangs))
		if err != nil {
			return nil, err
		}

		state, receipts := l.state, l.receipts
		addState(audit.before, state)
		if err := protect(func() error { split(state, to); return nil }); err != nil {
			return nil, fmt.Errorf("%w: split shard %d: %w", outcome.ErrInvalid, index, err)
		}

		now := latest(receipts)
		for _, r := range receipts {
			r.time -= now
			audit.callerKeys[r.keyHash] = true
			first, step := heirs(r.keyHash, index, old, a.Count)
			for i := first; i < a.Count; i += step {
				parts[i].receipts = append(parts[i].receipts, r)
			}
		}
	}

	for _, p := range parts {
		addState(audit.after, p.state)
	}
	return parts, nil
}

// heirs returns the new shards that must remember a request to an old shard, as a first index and a
// step. If the request's key selects the old shard, the only heir is the key's new shard. Otherwise
// the heirs are all new shards that can receive keys of the old shard.
func heirs(keyHash uint64, index, old, count int) (first, step int) {
	if keyHash != 0 && keyHash%uint64(old) == uint64(index) {
		return int(keyHash % uint64(count)), count
	}

	for step = count; old != 0; { // the greatest common divisor
		step, old = old, step%old
	}
	return index % step, step
}

func (p part[State]) snapshot() (data []byte, _ error) {
	if p.state != nil {
		e, err := encodeState(p.state, true, nil)
		if err != nil {
			return nil, err
		}
		data = e.text
	}

	slices.SortStableFunc(p.receipts, func(a, b *receipt) int { return cmp.Compare(a.time, b.time) })
	for _, r := range p.receipts {
		shifted := *r
		shifted.time += 1 - p.receipts[0].time
		data = appendReceipts(data, &shifted)
	}
	return data, nil
}

// encodeParts returns the operations that write the new journals.
func encodeParts[State any](s stopped, parts []part[State]) (ops []Op, _ error) {
	for index, p := range parts {
		snapshot, err := p.snapshot()
		if err != nil {
			return nil, fmt.Errorf("%w: encode the new shard %d: %w", outcome.ErrInvalid, index, err)
		}

		if k := keysOf(s.Set, s.Count, index); len(snapshot) > 0 || index == 0 { // one key records the count
			ops = append(append(ops, k.values(1, snapshot, nil, s.limits)...), k.setHead(headOf(1, snapshot)))
		}
	}
	return ops, nil
}

// mark returns the operation that declares the journals of s.Count incomplete.
func (s stopped) mark() Op {
	return Op{Kind: OpSet, Key: reshardKey(s.Set, s.stored), Value: []byte(strconv.Itoa(s.Count))}
}

// replaceAll replaces the stored journals with the journals for s.Count shards. Each transaction
// has room for one extra operation. The argument last is added to the final transaction, and early
// to all others.
func (s stopped) replaceAll(ctx context.Context, journals, early, last []Op) error {
	txns := pack(journals, s.limits)
	for i := range txns {
		// Each transaction but the last writes the mark, because a transaction whose reply was lost
		// can take effect after the cleanup.
		extra, end := early, []Op{s.mark()}
		if i == len(txns)-1 {
			extra, end = last, s.finish(s.stored, s.stored)
		}
		txns[i] = slices.Concat(extra, txns[i], end)
	}

	err := s.commit(ctx, txns...)
	if outcome.Of(err) == outcome.NotDone {
		_ = s.commit(ctx, s.finish(s.stored, s.Count)) // or the next call frees that room
	}
	return err
}

package journal

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/state"
)

// Reshard keeps the keys that it replaces as the former copy of their set. A node deletes all
// such copies when a write needs their room; see state.FormerPrefix.
const manifestPrefix, copyPrefix = state.FormerPrefix + "sets/", state.FormerPrefix + "keys/"

// manifestKey ends with a slash, so that it is not a prefix of that of another set.
func manifestKey(set string) string { return manifestPrefix + url.PathEscape(set) + "/" }

// restoringKey exists while the former copy is the only one.
func restoringKey(set string) string { return state.RestoringPrefix + url.PathEscape(set) + "/" }

// copyOf returns the prefix that stands for SetPrefix in the former copy.
func copyOf(set string) string { return copyPrefix + url.PathEscape(set) + "/" }

// manifest describes a former copy. It is written first, so that doctor also names an incomplete one.
type manifest struct {
	Count     int    `json:"count"`
	Digest    string `json:"digest"`          // of the copy
	Successor string `json:"successor"`       // the digest of the journals that have replaced it
	Lossy     bool   `json:"lossy,omitempty"` // these seem to lack data
}

// Errors of Restore.
var (
	ErrNoCopy    = errors.New("the set has no complete former copy")
	ErrNewEvents = errors.New("the journals have changed since the reshard")
)

// digestOf identifies the keys that ops write.
func digestOf(ops []Op) string {
	digest := sha256.New()
	for _, op := range slices.SortedFunc(slices.Values(ops), func(a, b Op) int { return cmp.Compare(a.Key, b.Key) }) {
		fmt.Fprintf(digest, "%q %d %s", op.Key, len(op.Value), op.Value)
	}
	return fmt.Sprintf("%.16x", digest.Sum(nil))
}

// list returns the operations that write the keys under prefix again, under SetPrefix.
func (a Admin) list(ctx context.Context, prefix string) (ops []Op, _ error) {
	entries, err := a.Store.List(ctx, prefix, 0)
	for _, e := range entries {
		ops = append(ops, Op{Kind: OpSet, Key: SetPrefix(a.Set) + e.Key[len(prefix):], Value: e.Value})
	}
	return ops, err
}

func (a Admin) readManifest(ctx context.Context) (m manifest, _ error) {
	entries, err := a.Store.List(ctx, manifestKey(a.Set), 1)
	if err != nil || len(entries) == 0 || json.Unmarshal(entries[0].Value, &m) != nil {
		return manifest{}, cmp.Or(err, ErrNoCopy)
	}
	return m, nil
}

func (a Admin) dropCopy() []Op {
	return []Op{
		{Kind: OpDeletePrefix, Key: manifestKey(a.Set)},
		{Kind: OpDeletePrefix, Key: copyOf(a.Set)},
		{Kind: OpDeletePrefix, Key: restoringKey(a.Set)},
	}
}

func (a Admin) dropReport() Op {
	return Op{Kind: OpDeletePrefix, Key: Report{Set: a.Set, Kind: ReshardLoses}.Key()}
}

// writeCopy makes journals the former copy. If that fails, it removes what it has written.
func (s stopped) writeCopy(ctx context.Context, m manifest, journals []Op) error {
	value, _ := json.Marshal(m) // numbers and text
	first := append(s.dropCopy(), Op{Kind: OpSet, Key: manifestKey(s.Set), Value: value})

	var ops []Op
	for _, op := range journals {
		op.Key = copyOf(s.Set) + strings.TrimPrefix(op.Key, SetPrefix(s.Set))
		ops = append(ops, op)
	}

	err := s.commit(ctx, slices.Insert(pack(ops, s.limits), 0, first)...)
	if err == nil {
		_, err = s.readManifest(ctx) // another write may have needed the room meanwhile
	}
	if err != nil {
		_ = s.commit(ctx, s.dropCopy()) // or doctor names it
	}
	return err
}

// Discard deletes the former copy of a set, if it has one, and the report of its Reshard.
func Discard(ctx context.Context, a Admin) error {
	return commitAll(ctx, a.Store, nil, append(a.dropCopy(), a.dropReport()))
}

// Delete deletes the journals of a set, with their former copy and their reports.
func Delete(ctx context.Context, a Admin) error {
	journals, reports := Op{Kind: OpDeletePrefix, Key: SetPrefix(a.Set)}, Op{Kind: OpDeletePrefix, Key: ReportPrefix(a.Set)}
	return commitAll(ctx, a.Store, nil, append(a.dropCopy(), journals, reports))
}

// Restore replaces the journals of a set by its former copy, and returns their count. It ignores
// a.Count. It fails with ErrWorkers, ErrNoCopy, and without force with ErrNewEvents. The copy stays
// until Restore has succeeded, so an interrupted call can be repeated with force.
func Restore(ctx context.Context, a Admin, force bool) (count int, _ error) {
	unlock, err := a.lock(ctx)
	if err != nil {
		return 0, err
	}
	defer unlock()

	s, err := a.stop(ctx)
	if err != nil {
		return 0, err
	}
	defer s.release()

	m, manifestErr := a.readManifest(ctx)
	former, formerErr := a.list(ctx, copyOf(a.Set))
	current, err := a.list(ctx, SetPrefix(a.Set))
	switch err = cmp.Or(err, manifestErr, formerErr); {
	case err != nil:
		return 0, err
	case digestOf(former) != m.Digest:
		return 0, ErrNoCopy
	case digestOf(current) != m.Successor && !force:
		return 0, ErrNewEvents
	}

	// Journals of one count cannot exist twice. Meanwhile a key that no release can read takes their
	// place, so that neither a worker nor Reshard starts with empty states.
	effect := outcome.NotDone
	if s.Count = m.Count; s.stored == m.Count || s.stored == 0 {
		s.stored, effect = m.Count+1, outcome.Unknown
		blocker := Op{Kind: OpSet, Key: keysOf(a.Set, s.stored, 0).head(), Value: []byte("run `kith shards journal restore --force` again")}
		pin := Op{Kind: OpSet, Key: restoringKey(a.Set)}
		if err := s.commit(ctx, []Op{keepCopies, {Kind: OpDeletePrefix, Key: SetPrefix(a.Set)}, pin, blocker}); err != nil {
			return 0, err
		}
	}
	if err := s.replaceAll(ctx, former, keepCopies); err != nil {
		return 0, outcome.AtLeast(err, effect)
	}
	return m.Count, outcome.AtLeast(Discard(ctx, a), outcome.Done)
}

// keepCopies makes a transaction fail at the quota, instead of displacing the former copies.
var keepCopies = Op{Kind: OpGet, Key: state.FormerPrefix}

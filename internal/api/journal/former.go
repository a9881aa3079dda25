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

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kv"
)

// formerPrefix returns the key prefix of a set's former copy, which holds the keys that Reshard
// replaced. A node deletes the copy when a write needs the room; see state.FormerPrefix.
func formerPrefix(set string) string { return state.FormerPrefix + url.PathEscape(set) + "/" }

func manifestKey(set string) string { return formerPrefix(set) + "manifest" }

// pinKey returns the key that exists while the former copy is the only copy of the journals.
func pinKey(set string) string { return formerPrefix(set) + state.FormerPin }

// areaPrefix returns the prefix that replaces SetPrefix in the keys of a former copy.
func areaPrefix(set string, area int) string { return fmt.Sprint(formerPrefix(set), area, "/") }

// manifest describes a former copy.
type manifest struct {
	Area      int    `json:"area"` // 0 or 1
	Count     int    `json:"count"`
	Digest    string `json:"digest"`          // of the copy
	Successor string `json:"successor"`       // the digest of the journals that have replaced it
	Lossy     bool   `json:"lossy,omitempty"` // the successor journals lack data
}

// formerCopy is a complete former copy. The zero value is none.
type formerCopy struct {
	manifest
	journals []Op        // with the keys that they had
	revision kv.Revision // of the manifest, if it was read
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

// list reads the keys under prefix, and returns operations that write them under SetPrefix.
func (a Admin) list(ctx context.Context, prefix string) (ops []Op, _ error) {
	entries, err := a.Store.List(ctx, prefix, 0)
	for _, e := range entries {
		ops = append(ops, Op{Kind: OpSet, Key: SetPrefix(a.Set) + e.Key[len(prefix):], Value: e.Value})
	}
	return ops, err
}

// readCopy fails with ErrNoCopy if the former copy is missing or incomplete.
func (a Admin) readCopy(ctx context.Context) (c formerCopy, _ error) {
	entries, err := a.Store.List(ctx, manifestKey(a.Set), 1)
	if err != nil || len(entries) == 0 || json.Unmarshal(entries[0].Value, &c.manifest) != nil {
		return formerCopy{}, cmp.Or(err, ErrNoCopy)
	}

	c.revision = entries[0].Revision
	if c.journals, err = a.list(ctx, areaPrefix(a.Set, c.Area)); err != nil || digestOf(c.journals) != c.Digest {
		return formerCopy{}, cmp.Or(err, ErrNoCopy)
	}
	return c, nil
}

func (a Admin) setManifest(m manifest) Op {
	value, _ := json.Marshal(m) // numbers and text
	return Op{Kind: OpSet, Key: manifestKey(a.Set), Value: value}
}

func (a Admin) dropCopy() Op { return Op{Kind: OpDeletePrefix, Key: formerPrefix(a.Set)} }

func (a Admin) dropArea(area int) Op { return Op{Kind: OpDeletePrefix, Key: areaPrefix(a.Set, area)} }

// writeArea writes the keys of a copy, and then commits the further transactions. If that fails, it
// removes the keys.
func (s stopped) writeArea(ctx context.Context, c formerCopy, further ...[]Op) error {
	ops := []Op{s.dropArea(c.Area)}
	for _, op := range c.journals {
		op.Key = areaPrefix(s.Set, c.Area) + strings.TrimPrefix(op.Key, SetPrefix(s.Set))
		ops = append(ops, op)
	}

	err := s.commit(ctx, append(pack(ops, s.limits), further...)...)
	if err != nil {
		_ = s.commit(ctx, []Op{s.dropArea(c.Area)}) // if this fails, doctor reports the leftover keys
	}
	return err
}

// keepOnly makes c the former copy, and removes all other keys under formerPrefix. It writes c
// again if c was deleted to make room.
func (s stopped) keepOnly(ctx context.Context, c formerCopy) error {
	switch stored, err := s.readCopy(ctx); {
	case err == nil && stored.manifest == c.manifest:
		return s.commit(ctx, []Op{s.dropArea(1 - c.Area), {Kind: OpDeletePrefix, Key: pinKey(s.Set)}})
	case err != nil && !errors.Is(err, ErrNoCopy):
		return err
	}

	if err := s.commit(ctx, []Op{s.dropCopy()}); err != nil || len(c.journals) == 0 {
		return err
	}
	return s.writeArea(ctx, c, []Op{s.setManifest(c.manifest)})
}

var errRestoring = fmt.Errorf("%w: a restore is unfinished, and the former copy is the only one: restore it again with force", outcome.ErrInvalid)

// Discard deletes the former copy of a set, if it has one. It refuses to delete the only copy.
func Discard(ctx context.Context, a Admin) error {
	result, err := a.Store.Commit(ctx, Txn{Key: pinKey(a.Set), Ops: []Op{a.dropCopy()}})
	if err == nil && !result.Succeeded {
		return refused(errRestoring)
	}
	return err
}

// Delete deletes the journals of a set, with their former copy and their reports.
func Delete(ctx context.Context, a Admin) error {
	journals, reports := Op{Kind: OpDeletePrefix, Key: SetPrefix(a.Set)}, Op{Kind: OpDeletePrefix, Key: ReportPrefix(a.Set)}
	return commitAll(ctx, a.Store, nil, []Op{a.dropCopy(), journals, reports})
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

	former, formerErr := a.readCopy(ctx)
	current, err := a.list(ctx, SetPrefix(a.Set))
	switch err = cmp.Or(err, formerErr); {
	case err != nil:
		return 0, err
	case digestOf(current) != former.Successor && !force:
		return 0, ErrNewEvents
	}

	pins, err := a.Store.List(ctx, pinKey(a.Set), 1)
	if err != nil {
		return 0, err
	}

	effect, pinned := outcome.NotDone, len(pins) > 0
	if s.Count = former.Count; s.stored == s.Count || s.stored == 0 { // journals of one count cannot exist twice
		s.stored, effect, pinned = s.Count+1, outcome.Unknown, true
		if err := s.vacate(ctx, former); err != nil {
			return 0, err
		}
	}

	var early []Op
	if !pinned { // or the restore could displace its own source
		early = []Op{keepCopies}
	}
	if err := s.replaceAll(ctx, former.journals, early, []Op{a.dropCopy()}); err != nil {
		return 0, outcome.AtLeast(err, effect)
	}
	return s.Count, nil
}

// vacate pins the former copy and deletes the journals, unless the copy has gone since it was read.
// It writes an unreadable placeholder key in their place, so that neither a worker nor Reshard
// starts with empty states.
//
// First vacate checks that the restore fits into the quota. It fills the spare area with as much
// data as the restore writes before its last transaction. The last transaction needs no check,
// because it frees more room than it takes.
func (s stopped) vacate(ctx context.Context, former formerCopy) error {
	placeholder := Op{Kind: OpSet, Key: keysOf(s.Set, s.stored, 0).head(), Value: []byte("run `kith shards journal restore --force` again")}

	trial := formerCopy{Area: 1 - former.Area}
	if txns := pack(former.journals, s.limits); len(txns) > 1 {
		pin := Op{Kind: OpSet, Key: SetPrefix(s.Set) + state.FormerPin}
		trial.journals = append(slices.Concat(txns[:len(txns)-1]...), pin, placeholder, s.mark())
		if err := s.writeArea(ctx, trial); err != nil {
			return refused(err)
		}
	}

	result, err := s.Store.Commit(ctx, Txn{
		Fence:    s.fence,
		Key:      manifestKey(s.Set),
		Revision: former.revision,
		Ops: []Op{
			{Kind: OpSet, Key: pinKey(s.Set)},
			{Kind: OpDeletePrefix, Key: SetPrefix(s.Set)},
			s.dropArea(trial.Area),
			placeholder,
		},
	})
	if err != nil || result.Succeeded {
		return err
	}

	_, err = s.readCopy(ctx)
	return refused(cmp.Or(err, errFence))
}

// keepCopies makes a transaction fail at the quota, instead of displacing the former copies.
var keepCopies = Op{Kind: OpGet, Key: state.FormerPrefix}

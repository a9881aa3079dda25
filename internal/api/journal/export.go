package journal

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/kith-go/kith/kv"
)

// File is the journal of one shard, as kith shards journal exports it.
type File struct {
	Set   string `json:"set"`
	Count int    `json:"count"`
	Index int    `json:"index"`

	// Version identifies the stored keys, so that an import does not drop later events.
	Version string `json:"version"`
	// Damage says why no owner can load the journal. The file may be incomplete then.
	Damage string `json:"damage,omitempty"`

	Snapshot FileValue   `json:"snapshot"`          // the state, with all patches
	Events   []FileValue `json:"events"`            // that the next owner applies to it, or damaged records
	Results  []FileValue `json:"results,omitempty"` // of the requests that the state includes
}

// FileValue is a state, an event or a result, and the request that it belongs to.
type FileValue struct {
	Value   json.RawMessage `json:"value,omitempty"`
	Damaged string          `json:"damaged,omitempty"` // in place of a value that is not JSON

	RequestID string `json:"request_id,omitempty"`
	Time      int64  `json:"time_ms,omitempty"`
	KeyHash   uint64 `json:"key_hash,omitempty,string"`
}

func fileValue(l label, data []byte) FileValue {
	v := FileValue{Value: data, RequestID: l.id, Time: l.time, KeyHash: l.keyHash}
	if !json.Valid(data) {
		v.Value, v.Damaged = nil, string(data)
	}
	return v
}

// stored undoes fileValue. If required is true, a missing value is an error.
func (v FileValue) stored(required bool) (l label, data []byte, err error) {
	if v.Damaged != "" {
		return l, nil, errors.New(`it is damaged: replace the field "damaged" by a "value"`)
	}
	if required && len(v.Value) == 0 {
		return l, nil, errors.New(`the field "value" is missing`)
	}
	if v.RequestID != "" {
		l, err = label{time: max(v.Time, 1), keyHash: v.KeyHash, id: v.RequestID}, CheckID(v.RequestID)
	}

	var compact bytes.Buffer
	if err == nil && len(v.Value) > 0 {
		err = json.Compact(&compact, v.Value)
	}
	return l, compact.Bytes(), err
}

// ErrNoJournal means that a shard has no stored journal.
var ErrNoJournal = errors.New("the shard has no journal")

// Export returns the journal of a shard, which may have an owner. If the journal is damaged, Export
// returns the parts that remain.
func Export(ctx context.Context, store Store, set string, index int) (File, error) {
	count, err := StoredCount(ctx, store, set)
	if err != nil {
		return File{}, err
	}

	k := keysOf(set, count, index)
	for before := ""; ; {
		entries, err := store.List(ctx, string(k), 0)
		if err != nil || len(entries) == 0 {
			return File{}, cmp.Or(err, ErrNoJournal)
		}

		f := File{Set: set, Count: count, Index: index, Version: k.version(entries)}
		f.fill(k, entries)
		if f.Damage == "" || f.Damage == before { // a snapshot between two pages also looks like damage
			return f, nil
		}
		before = f.Damage
	}
}

func (f *File) fill(k keys, entries []kv.Entry) {
	c, damage := k.parse(entries)
	if damage != nil {
		c = k.salvage(entries)
	}

	state, receipts, err := cutReceipts(c.snapshot)
	damage, f.Events = cmp.Or(damage, err), []FileValue{}

	if c.hasEvents() {
		for _, e := range eventsOf(c.records) {
			l, data, _ := cutLabel(e.text) // or it is not JSON either
			f.Events = append(f.Events, fileValue(l, data))
		}
	} else {
		patched, added, applied := applyRecords(state, c.records)
		state, receipts = patched, append(receipts, added...)
		for _, record := range c.records[applied:] {
			damage = cmp.Or(damage, unreadable(k.record(c.head.generation, applied), errPatch))
			f.Events = append(f.Events, FileValue{Damaged: cmp.Or(string(record), "an empty record")})
		}
	}

	f.Snapshot = fileValue(label{}, state)
	for _, r := range receipts {
		f.Results = append(f.Results, fileValue(r.label, r.result))
	}
	if damage != nil {
		f.Damage = damage.Error()
	}
}

// salvage returns the values of a journal that cannot be parsed. It uses the generation that the
// head names, or the first generation if the head is unreadable.
func (k keys) salvage(entries []kv.Entry) (c contents) {
	first, _, _ := strings.Cut(strings.TrimPrefix(entries[0].Key, string(k)), "/")
	generation := string(k) + first + "/"
	if i := slices.IndexFunc(entries, func(e kv.Entry) bool { return e.Key == k.head() }); i >= 0 {
		if h, err := decodeHead(entries[i].Value); err == nil {
			generation, c.head.patches = k.generation(h.generation), h.patches
		}
	}

	for _, e := range entries {
		switch {
		case strings.HasPrefix(e.Key, generation+"snapshot/"):
			c.snapshot = append(c.snapshot, e.Value...)
		case strings.HasPrefix(e.Key, generation+"events/"):
			c.records = append(c.records, e.Value)
		}
	}
	return c
}

// version returns a digest of a journal's snapshot and records. An unfinished snapshot or import does
// not change it.
func (k keys) version(entries []kv.Entry) string {
	c, digest := k.salvage(entries), sha256.New()
	for _, value := range append(c.records, c.snapshot) {
		fmt.Fprintf(digest, "%d %s", len(value), value)
	}
	return fmt.Sprintf("%.8x", digest.Sum(nil))
}

// encode returns the snapshot and the records of a file. limit bounds the bytes of a record that
// contains several events.
func (f File) encode(limit int) (snapshot []byte, records [][]byte, err error) {
	if _, snapshot, err = f.Snapshot.stored(false); err != nil {
		return nil, nil, fmt.Errorf("the snapshot: %w", err)
	}
	for i, v := range f.Results {
		l, result, err := v.stored(false)
		if err != nil {
			return nil, nil, fmt.Errorf("result %d: %w", i+1, err)
		}
		l.time = max(v.Time, 1) // also without an ID
		snapshot = appendReceipts(snapshot, &receipt{l, result})
	}

	for i, v := range f.Events {
		l, event, err := v.stored(true)
		if err != nil {
			return nil, nil, fmt.Errorf("event %d: %w", i+1, err)
		}

		line := l.appendLine(nil, event)
		if last := len(records) - 1; last >= 0 && len(records[last])+len(line) < limit {
			records[last] = append(append(records[last], '\n'), line...)
		} else {
			records = append(records, line)
		}
	}
	return snapshot, records, nil
}

package migrate

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/raft/wal"
	"github.com/kith-go/kith/internal/testutil/long"
)

// starts returns the states that a node can begin with: the first one, and each snapshot.
func starts(t *testing.T, r recording) []*machine {
	t.Helper()
	all := []*machine{newMachine(testRecord())}
	for _, s := range r {
		if s.Snapshot != nil {
			m := newMachine(testRecord())
			must(t, m.restore(bytes.NewReader(s.Snapshot)))
			all = append(all, m)
		}
	}
	return all
}

// converted returns the snapshot of a node whose commit index is that of m.
func converted(t *testing.T, m *machine) *state.Machine {
	t.Helper()
	stored, err := convertState(testRecord(), m, nil, wal.State{Commit: m.index})
	must(t, err)
	return stored.Machine
}

func encode(t *testing.T, m *state.Machine) []byte {
	t.Helper()
	var b bytes.Buffer
	_, err := m.Snapshot().WriteTo(&b)
	must(t, err)
	return b.Bytes()
}

// TestSameResultsAsRelease compares the state after each entry with that of release 0.2.0.
func TestSameResultsAsRelease(t *testing.T) {
	long.Test(t)
	for seed, r := range recordings(t) {
		for _, m := range starts(t, r) {
			start := m.index
			for _, e := range r.entries(start+1, r.last()) {
				must(t, m.apply(e))

				want := r.at(e.Index)
				want.Data, want.Snapshot = nil, nil
				got := step{Term: m.term, Revision: m.revision, Time: m.time, Size: m.size, Sum: sum(converted(t, m))}
				if fmt.Sprint(got) != fmt.Sprint(want) {
					t.Fatalf("log %d from %d, entry %d: got %+v, want %+v", seed, start, e.Index, got, want)
				}
			}
		}
	}
}

// TestNodesAgree: wherever the snapshot and the commit index of a node are, it converts each entry
// to the same bytes, and applying them leads to the snapshot of a node with a later commit index.
func TestNodesAgree(t *testing.T) {
	long.Test(t)
	logs := recordings(t)
	if testing.Short() {
		logs = logs[:3]
	}

	for seed, r := range logs {
		entries := make(map[uint64][]byte)

		for _, m := range starts(t, r) {
			follower := converted(t, m)
			for _, e := range r.entries(m.index+1, r.last()) {
				must(t, m.apply(e))
				data, err := m.lastEffect()
				must(t, err)
				if other, ok := entries[e.Index]; ok && !bytes.Equal(data, other) {
					t.Fatalf("log %d: entry %d depends on the snapshot", seed, e.Index)
				}
				entries[e.Index] = data

				leader := converted(t, m)
				if err := leader.Contradiction(follower.Snapshot()); err != nil {
					t.Fatalf("log %d: the snapshot of entry %d looks like a fork: %v", seed, e.Index, err)
				}

				_, err = follower.Apply(e.Index+indexShift, e.Term, data)
				must(t, err)
				if !bytes.Equal(encode(t, follower), encode(t, leader)) {
					t.Fatalf("log %d: applying entry %d leads to another state than its snapshot", seed, e.Index)
				}
			}

			_, err := state.Restore(bytes.NewReader(encode(t, follower)))
			must(t, err)
		}
	}
}

// TestSessionsEnd: nothing that belonged to a session is left, and a watch learns that it may have
// missed the deletions.
func TestSessionsEnd(t *testing.T) {
	slots := 0
	for _, r := range recordings(t) {
		for _, old := range starts(t, r) {
			slots += len(old.queues)
			m := converted(t, old)
			if m.Counts() != (state.Counts{}) {
				t.Errorf("the state has %+v", m.Counts())
			}

			_, _, err := m.Changes("", old.revision, 1)
			if _, ok := errors.AsType[*state.CompactedError](err); !ok {
				t.Errorf("a watch from the last revision of 0.2.0: %v", err)
			}
		}
	}
	if slots == 0 {
		t.Error("no snapshot has a lock or a group")
	}
}

func TestLimitsStay(t *testing.T) {
	m := newMachine(testRecord())
	if got := converted(t, m).Limits(); got.HistoryBytes != 32<<20 || got.StateBytes != 1<<30 {
		t.Errorf("the defaults became %v", got)
	}

	m.setLimits(&statepb.Limits{HistoryBytes: 1000, Sessions: 7})
	if got := converted(t, m).Limits(); got.HistoryBytes != 1000 || got.Sessions != 7 {
		t.Errorf("the limits became %v", got)
	}
}

// TestManyKeysExpire: one entry deletes 1000 keys at most, in one revision.
func TestManyKeysExpire(t *testing.T) {
	m := newMachine(testRecord())
	for i := range 1500 {
		m.txn(&statepb.Txn{Then: []*statepb.Op{{Key: fmt.Sprint(i), TtlMs: 1}}}, 0)
	}

	for i, want := range []int{500, 0} {
		must(t, m.apply(wal.Entry{Index: uint64(i + 2), Term: 1, Data: state.AppendEntryHeader(nil, 1, 5, nil)}))
		if m.items.Len() != want || m.revision != uint64(1501+i) {
			t.Errorf("entry %d leaves %d keys at revision %d", i, m.items.Len(), m.revision)
		}
	}
}

// FuzzDecode: no snapshot and no entry causes a panic.
func FuzzDecode(f *testing.F) {
	r := recordings(f)[1]
	for _, s := range r[51:70] {
		f.Add(r[50].Snapshot, s.Data)
	}

	f.Fuzz(func(t *testing.T, snapshot, entry []byte) {
		m := newMachine(testRecord())
		if m.restore(bytes.NewReader(snapshot)) == nil {
			_, _ = convertState(testRecord(), m, []wal.Entry{{Index: m.index + 1, Term: m.term, Data: entry}}, wal.State{Commit: m.index})
		}
	})
}

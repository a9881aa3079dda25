package state

import (
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// newFeedWithCopies returns a full state, with the copies "small" and "large".
func newFeedWithCopies(t *testing.T) *feed {
	f, value := newFeed(t), strings.Repeat("v", 1000)
	f.ok(txn(opPut(FormerPrefix+"large/a", value), opPut(FormerPrefix+"large/b", value), opPut(FormerPrefix+"small/a", value)))
	f.ok(setLimits(&statepb.Limits{StateBytes: uint64(f.m.Usage().Keys)}))
	return f
}

func TestRoomFor(t *testing.T) {
	for size, want := range map[int]int{1: 1, 2000: 1, 3000: 2, 4000: 0} {
		f := newFeedWithCopies(t)
		write := iff(conds{keyExists("key")}, nil, []*statepb.Op{opPut("key", strings.Repeat("v", size))})
		deletions, fits := f.m.RoomFor(write.GetTxn())
		if len(deletions) != want || fits != (want > 0) {
			t.Fatalf("%d bytes: %d deletions, want %d; fits: %t", size, len(deletions), want, fits)
		}

		for _, deletion := range deletions {
			f.want(statepb.Result_QUOTA, write)
			f.ok(deletion)
		}
		if code := f.do(write).Code; fits == (code == statepb.Result_QUOTA) {
			t.Errorf("%d bytes: got %v", size, code)
		}
	}
}

// Concurrent readers call RoomFor.
func TestRoomForLeavesOutcomeAlone(t *testing.T) {
	f := newFeedWithCopies(t)
	unchanged := &statepb.Condition{Test: statepb.Condition_PREFIX_UNCHANGED, Name: "seat/", Revision: f.m.Revision()}
	f.m.RoomFor(iff(conds{unchanged}, []*statepb.Op{opPut("seat/1", "taken")}, nil).GetTxn())
	if f.m.out.ReadHistory {
		t.Error("a reader has written to the machine")
	}
}

func TestPinOvertakesADeletion(t *testing.T) {
	f, write := newFeedWithCopies(t), txn(opPut("key", strings.Repeat("v", 1500)))
	deletions, _ := f.m.RoomFor(write.GetTxn())
	f.ok(txn(opDelete(FormerPrefix+"large/b"), opPut(FormerPrefix+"large/"+FormerPin, "")))
	f.want(statepb.Result_CONDITION_FAILED, deletions[0])

	deletions, _ = f.m.RoomFor(write.GetTxn()) // the other copy still gives way
	f.ok(deletions[0])
	f.ok(write)
	if !f.m.HasKeys(FormerPrefix + "large/a") {
		t.Error("the pinned copy has gone")
	}
}

func TestGrowthOf(t *testing.T) {
	op := rapid.Custom(func(t *rapid.T) *statepb.Op {
		key, value := rapid.StringMatching("[ab]{1,2}").Draw(t, "key"), rapid.StringMatching("[0-9]{1,9}").Draw(t, "value")
		add := opAdd(key, rapid.Int64Range(-1000, 1000).Draw(t, "delta"))
		return rapid.SampledFrom([]*statepb.Op{opPut(key, value), opDelete(key), opDeletePrefix(key), opGet(key), add}).Draw(t, "op")
	})

	rapid.Check(t, func(t *rapid.T) {
		f := newCounterFeed(t)
		for range 5 {
			ops := rapid.SliceOfN(op, 1, 6).Draw(t, "ops")
			want := f.m.Usage().Keys + f.m.growthOf(ops)
			if f.ok(txn(ops...)); f.m.Usage().Keys != want {
				t.Fatalf("the keys have %d bytes, and %d were predicted", f.m.Usage().Keys, want)
			}
		}
	})
}

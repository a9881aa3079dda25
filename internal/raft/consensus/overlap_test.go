package consensus

import (
	"testing"
	"testing/synctest"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/kithtest/memdisk"
)

// A follower has committed the entries up to 4 when an append arrives that repeats some of them.
func TestAppendThatOverlapsCommittedEntries(t *testing.T) {
	entries := func(first, last uint64) *pb.Message {
		m := appended(first-1, 0, last)
		for index := first; index <= last; index++ {
			m.Entries = append(m.Entries, appended(index-1, index, 0).Entries...)
		}
		return m
	}

	for _, tt := range []struct{ first, last, want uint64 }{
		{2, 3, 4},
		{2, 4, 4},
		{2, 5, 5},
		{4, 7, 7},
		{5, 7, 7},
		{6, 7, 4}, // a gap
	} {
		synctest.Test(t, func(t *testing.T) {
			r := startMember(t, memdisk.New())
			inLoop(t, r, func() { r.step(entries(2, 4)) })
			inLoop(t, r, func() { r.step(entries(tt.first, tt.last)) })
			inLoop(t, r, func() {
				if got := r.store.LastIndex(); got != tt.want {
					t.Errorf("after the entries %d to %d the log ends at %d, want %d", tt.first, tt.last, got, tt.want)
				}
			})
		})
	}
}

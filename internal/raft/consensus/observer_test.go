package consensus

import (
	"context"
	"io"
	"log"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/testutil/bubble"
)

// FuzzObserverFrames: whatever decodes is decoded the same way after it was encoded again.
func FuzzObserverFrames(f *testing.F) {
	f.Add(appendEntries(nil, []*pb.Entry{{Index: new(uint64(7)), Term: new(uint64(2)), Data: []byte("data")}, {}}))
	f.Add(encodeInterests(true, []string{"", "jobs/"}))
	f.Add([]byte(`{"term":3,"leader":1,"voters":[{"id":1,"name":"alpha"}]}`))

	f.Fuzz(func(t *testing.T, body []byte) {
		if entries, err := decodeEntries(body); err == nil && len(entries) > 0 {
			again, err := decodeEntries(appendEntries(nil, entries))
			if err != nil || !slices.EqualFunc(entries, again, func(a, b *pb.Entry) bool { return proto.Equal(a, b) }) {
				t.Errorf("entries %v became %v: %v", entries, again, err)
			}
		}
		if replace, names, err := decodeInterests(body); err == nil {
			replaceAgain, again, err := decodeInterests(encodeInterests(replace, names))
			if err != nil || replaceAgain != replace || !slices.Equal(names, again) {
				t.Errorf("interests %q became %q: %v", names, again, err)
			}
		}
		if v, err := decodeView(body); err == nil && (len(v.Voters) == 0 || len(v.Voters) > maxStrangers) {
			t.Errorf("a view with %d voters", len(v.Voters))
		}
	})
}

// Observers must have the configuration of members, or their states differ.
func TestObserverComputesConfigurationsAsRaftDoes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		conf := &pb.ConfState{Voters: []uint64{1, 2, 3}, Learners: []uint64{4}}
		storage := raft.NewMemoryStorage()
		if err := storage.ApplySnapshot(newSnapshot(1, 1, conf)); err != nil {
			t.Fatal(err)
		}
		node, err := raft.NewRawNode(&raft.Config{
			ID: 1, ElectionTick: 10, HeartbeatTick: 1, Storage: storage, MaxInflightMsgs: 1, Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
		})
		if err != nil {
			t.Fatal(err)
		}

		apply := func(change *pb.ConfChangeV2) {
			conf = nextConfState(conf, change)
			if want := node.ApplyConfChange(change); !sameConfState(conf, want) {
				t.Fatalf("after %v the observer has %v, raft %v", change, conf, want)
			}
		}
		for range 5 {
			var c state.Reconfiguration
			roles := []*[]uint64{&c.Voters, &c.Learners, &c.Removed}
			for _, id := range rapid.SliceOfNDistinct(rapid.Uint64Range(2, 7), 1, 4, rapid.ID).Draw(t, "members") {
				role := roles[rapid.IntRange(0, 2).Draw(t, "role")]
				*role = append(*role, id)
			}

			if apply(encodeConfChange(&c)); len(conf.GetVotersOutgoing()) > 0 {
				apply(&pb.ConfChangeV2{})
			}
		}
	})
}

func TestSnapshotsTakeTurns(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		turns := newTurns()
		await := func(limit time.Duration) *turn {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			turn, _ := turns.await(ctx, nil)
			return turn
		}

		first, second := await(time.Millisecond), await(time.Millisecond)
		for range 10 {
			if await(sliceTime/2) != nil {
				t.Fatal("a third transfer began while two made progress")
			}
			first.progress(sliceBytes)
			second.progress(sliceBytes)
		}

		first.end()
		third := await(time.Millisecond)
		time.Sleep(sliceTime / 2)
		second.progress(sliceBytes / 4)
		third.progress(sliceBytes)
		if fourth := await(sliceTime/2 + time.Millisecond); third == nil || fourth == nil {
			t.Errorf("after one has ended and one is slow: %v, %v", third, fourth)
		}
	})
}

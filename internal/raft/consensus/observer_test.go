package consensus

import (
	"io"
	"log"
	"slices"
	"testing"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/kith-go/kith/internal/raft/consensus/feed"
	"github.com/kith-go/kith/internal/raft/state"
)

// FuzzObserverFrames: whatever decodes is decoded the same way after it was encoded again.
func FuzzObserverFrames(f *testing.F) {
	f.Add(feed.AppendEntries(nil, []*pb.Entry{{Index: new(uint64(7)), Term: new(uint64(2)), Data: []byte("data")}, {}}))
	f.Add(feed.EncodeInterests(true, []string{"", "jobs/"}))
	f.Add([]byte(`{"term":3,"leader":1,"voters":[{"id":1,"name":"alpha"}]}`))

	f.Fuzz(func(t *testing.T, body []byte) {
		if entries, err := feed.DecodeEntries(body); err == nil && len(entries) > 0 {
			again, err := feed.DecodeEntries(feed.AppendEntries(nil, entries))
			if err != nil || !slices.EqualFunc(entries, again, func(a, b *pb.Entry) bool { return proto.Equal(a, b) }) {
				t.Errorf("entries %v became %v: %v", entries, again, err)
			}
		}
		if replace, names, err := feed.DecodeInterests(body); err == nil {
			replaceAgain, again, err := feed.DecodeInterests(feed.EncodeInterests(replace, names))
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

package store

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
	"pgregory.net/rapid"

	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/raft/wal"
	"github.com/kith-go/kith/kithtest/memdisk"
)

// content is a hard state, and the terms of the entries after the initial state.
type content struct {
	hard  wal.State
	terms []uint64
}

func contentOf(s *Store) content {
	c := content{hard: s.Hard()}
	for _, e := range s.Entries(initialIndex, s.LastIndex()) {
		c.terms = append(c.terms, e.GetTerm())
	}
	return c
}

func mustOpen(t *rapid.T, d *memdisk.Disk) *Store {
	const id = "0123456789abcdef0123456789abcdef"
	s, _, err := Open(context.Background(), Config{
		Cluster: &statepb.Cluster{
			Id:            id,
			Feature:       1,
			NextMember:    2,
			Members:       []*statepb.Member{{RaftId: 1, Name: "a", Pid: 1, Directory: id}},
			Configuration: &statepb.Configuration{Index: 1, Voters: []uint64{1}},
		},
		Self:         1,
		FS:           d.Mount(),
		Dir:          "/state",
		SegmentBytes: 64 << 10,
		Log:          slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// However changes and writes interleave, a power loss leaves what the memory had when the last
// written batch was taken, and Close leaves everything.
func TestDiskFollowsMemory(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d := memdisk.New()
		s := mustOpen(t, d)
		var batch *Batch
		taken, written := contentOf(s), contentOf(s)
		write := func(*rapid.T) {
			if batch == nil {
				return
			}
			if err := s.Write(batch); err != nil {
				t.Fatal(err)
			}
			s.Done()
			batch, written = nil, taken
		}

		t.Repeat(map[string]func(*rapid.T){
			"append or replace": func(t *rapid.T) {
				term, index := s.Hard().Term+1, rapid.Uint64Range(s.Hard().Commit+1, s.LastIndex()+1).Draw(t, "index")
				commit := rapid.Uint64Range(s.Hard().Commit, index).Draw(t, "commit")
				s.Append(&pb.HardState{Term: &term, Commit: &commit}, []*pb.Entry{{Term: &term, Index: &index}, {Term: &term, Index: new(index + 1)}})
			},
			"take": func(*rapid.T) {
				if b := s.Next(); b != nil {
					batch, taken = b, contentOf(s)
				}
			},
			"write": write,
			"": func(t *rapid.T) {
				now := contentOf(s)
				if held := s.Hold(new(pb.Message)); held == reflect.DeepEqual(now, written) {
					t.Fatalf("with %v in memory and %v on disk, a message is held: %v", now, written, held)
				}
				for i, term := range now.terms {
					if stored := i < len(written.terms) && written.terms[i] == term; stored != s.IsDurable(uint64(initialIndex+1+i)) {
						t.Fatalf("with %v in memory and %v on disk, IsDurable is wrong at position %d", now, written, i)
					}
				}
			},
		})

		check := func(after string, d *memdisk.Disk, want content) {
			d.Crash(rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0)))
			again := mustOpen(t, d)
			defer again.Close()
			if got := contentOf(again); !reflect.DeepEqual(got, want) {
				t.Fatalf("after %s it has %v, want %v", after, got, want)
			}
		}
		check("a power loss", d.Clone(), written)

		write(t)
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		check("Close", d, contentOf(s))
	})
}

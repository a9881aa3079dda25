package migrate

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/wal"
)

// WriteDivergedNode writes the directory of one member of a cluster that stopped like this:
//
//   - alpha leads. It knows that the keys "committed" and "acknowledged" are committed, and alone has
//     a later entry, with the key "pending".
//   - bravo has "acknowledged", but its commit index is far behind.
//   - charlie led an earlier term. It has the key "overwritten" at the index of "acknowledged".
//   - delta, the learner, is behind the snapshots of the others.
func WriteDivergedNode(t *testing.T, fs disk.FS, dir string, raftID uint64) {
	t.Helper()
	const base, term = 200, 100

	r := slices.Clone(recordings(t)[0][:base-1])
	registration := slices.Concat(number(1, 1), number(2, 1<<20))
	r = append(r, step{Term: term, Data: state.AppendBatch(nil, message(4, registration))})

	set := func(term uint64, key string) step {
		put := message(1, message(1, []byte(key)))
		command := slices.Concat(number(1, r.last()), message(2, message(2, put)))
		return step{Term: term, Data: state.AppendBatch(nil, slices.Concat(number(1, base+1), message(3, command)))}
	}
	r = append(r, set(term, "committed"))
	if raftID == 3 {
		r = append(r, set(term, "overwritten"), step{Term: term}, step{Term: term})
	} else {
		r = append(r, set(term+1, "acknowledged"))
		r = append(r, set(term+1, "pending"))
	}

	node := map[uint64]func() oldNode{
		1: func() oldNode { return r.node(1, 152, base+3, base+4) },
		2: func() oldNode { return r.node(2, 52, 170, base+3) },
		3: func() oldNode { return r.node(3, 152, base+2, base+5) },
		4: func() oldNode {
			return oldNode{raftID: 4, entries: r.entries(2, 9), state: wal.State{Term: term, Commit: 5}}
		},
	}[raftID]()
	node.write(t, fs, dir, r)
}

func number(id protowire.Number, value uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(nil, id, protowire.VarintType), value)
}

func message(id protowire.Number, content []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, id, protowire.BytesType), content)
}

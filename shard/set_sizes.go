package shard

import (
	"strings"
	"sync"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/shard/internal/record"
)

// setSizes caches setBytes for the sets of the cluster, so that the start of a set decodes only the
// records that have changed. The zero value is ready. It is safe for concurrent use.
type setSizes struct {
	mu      sync.Mutex // locked inside the replica's View
	byGroup map[string]setSize
}

type setSize struct {
	revision uint64 // the revision of the set's group
	bytes    int64
}

// total returns how much of the quota all sets use when each shard has an owner and a successor.
func (s *setSizes) total(m *state.Machine) (bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.byGroup == nil {
		s.byGroup = make(map[string]setSize)
	}

	sets := 0
	for q := range m.Queues(statepb.QueueName_GROUP, state.ShardPrefix, "") {
		size := s.byGroup[q.Name]
		if size.revision != q.Revision {
			first, name := record.DecodeWorker(q.Slots[0]), strings.TrimPrefix(q.Name, state.ShardPrefix)
			size = setSize{q.Revision, setBytes(name, first.Count, len(q.Slots), first.Node)}
			s.byGroup[q.Name] = size
		}
		bytes += size.bytes
		sets++
	}

	if len(s.byGroup) > 2*sets { // most cached sets no longer exist
		s.byGroup = nil
	}
	return bytes
}

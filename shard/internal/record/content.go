package record

import (
	"cmp"
	"time"

	"github.com/kith-go/kith/internal/raft/state"
)

// Member is a worker in the group.
type Member struct {
	Worker
	ID, Session uint64
	Revision    uint64    // the revision of the worker's slot
	Seen        time.Time // when this node first saw the worker
}

// FirstID returns the ID that identifies the worker across its sessions.
func (w Member) FirstID() uint64 { return cmp.Or(w.Run, w.ID) }

// Content is a copy of a set's slots at one revision.
type Content struct {
	Revision, Time uint64
	Workers        []*state.Slot
	Locks          [][]*state.Slot // by index
	Drained        map[string]bool // by node
	Usage          state.Usage
	ValueBytes     uint64 // the cluster's limit on the size of a value
}

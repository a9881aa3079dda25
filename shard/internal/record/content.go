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
	Revision    uint64    // of its slot
	Seen        time.Time // when this node first saw it
}

// FirstID returns what identifies the worker across its sessions.
func (w Member) FirstID() uint64 { return cmp.Or(w.Run, w.ID) }

// Content is the slots of a set at one revision.
type Content struct {
	Revision, Time uint64
	Workers        []*state.Slot
	Locks          [][]*state.Slot // by index
	Drained        map[string]bool // by node
	Usage          state.Usage
	ValueBytes     uint64 // the limit
}

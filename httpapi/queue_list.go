package httpapi

import (
	"net/http"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// Queues is the reply to GET /locks and to GET /groups: the locks that are held, or the groups that
// have members.
type Queues struct {
	// Queues are sorted by name. Each has its first ten slots, without their data; Omitted counts
	// the others.
	Queues []Queue `json:"queues"`
	// Next is the parameter "after" for the next page, "" if this is the last one.
	Next string `json:"next,omitempty"`
}

const (
	// maxQueues bounds the queues in one reply.
	maxQueues = 1000
	// firstSlots is how many slots of each are in it.
	firstSlots = 10
)

// locks serves /locks.
func (h *Handler) locks(w http.ResponseWriter, r *http.Request) error {
	return h.listQueues(w, r, statepb.QueueName_LOCK)
}

// groups serves /groups.
func (h *Handler) groups(w http.ResponseWriter, r *http.Request) error {
	return h.listQueues(w, r, statepb.QueueName_GROUP)
}

func (h *Handler) listQueues(w http.ResponseWriter, r *http.Request, kind statepb.QueueName_Kind) error {
	p := parse(r, "prefix", "limit", "after", "stale", "timeout")
	prefix, after, limit, stale := p.text("prefix"), p.text("after"), p.number("limit"), p.flag("stale")
	ctx, err := p.context(r)
	if err != nil {
		return err
	}

	by, err := newRequester(r)
	if err != nil {
		return err
	}
	if limit == 0 || limit > maxQueues {
		limit = maxQueues
	}

	replica := h.node.Sys()
	if !stale {
		if err := replica.Barrier(ctx); err != nil {
			return err
		}
	}

	all, now := Queues{Queues: []Queue{}}, replica.Status().AgreedTime
	err = replica.View(func(m *state.Machine) {
		for found := range m.Queues(kind, prefix, after) {
			if uint64(len(all.Queues)) == limit {
				all.Next = all.Queues[limit-1].Name
				return
			}

			first := make([]*state.Slot, min(len(found.Slots), firstSlots))
			for i := range first {
				s := *found.Slots[i]
				s.Data = nil // it may be large
				first[i] = &s
			}
			all.Queues = append(all.Queues, newQueue(m, found, first, by, now))
		}
	})

	if err != nil {
		return err
	}
	return reply(w, all)
}

package record

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"reflect"
	"slices"

	"github.com/kith-go/kith/internal/raft/state"
)

// Plan assigns an owner and a successor to each shard. It is stored as the second line of the
// group's first slot, and is never modified.
type Plan struct {
	Revision uint64       `json:"revision"` // the revision that the plan is based on; identifies the plan
	Time     uint64       `json:"time"`     // agreed time
	Workers  []PlanWorker `json:"workers"`  // by ID

	// Owners and Successors have an index into Workers for each shard. A successor can be None. An
	// owner is never None: a shard without an owner points to a placeholder at the end of Workers,
	// whose ID is 0.
	Owners     []int `json:"owners"`
	Successors []int `json:"successors"`

	// Moves and Cause describe the difference from the previous plan, for the timeline.
	Moves int    `json:"moves"`
	Cause string `json:"cause"`

	Ledger Ledger `json:"ledger,omitzero"`
	Apart  Bitmap `json:"apart,omitempty"` // the suspects, and the shards in quarantine
}

// PlanWorker is a plan's entry for a worker.
type PlanWorker struct {
	ID   uint64 `json:"id"`
	Node string `json:"node"`

	Standing Standing `json:"standing,omitempty"`
	Trial    int      `json:"trial,omitempty"` // the number of its trial, 0 for none
	Tries    int      `json:"tries,omitempty"` // the shard of that trial

	Run       uint64  `json:"run,omitempty"`       // see Worker.Run
	Suspected Instant `json:"suspected,omitempty"` // when the worker last got a suspect shard
}

// FirstID returns the ID that identifies the worker across its sessions.
func (w PlanWorker) FirstID() uint64 { return cmp.Or(w.Run, w.ID) }

// None is the worker index that means "no worker".
const None = -1

// Standing says how the planner treats a worker. The texts are part of the plan.
type Standing string

// The standings.
const (
	Good        Standing = ""            // gets its share
	Failing     Standing = "failing"     // keeps its running shards, and gets one shard in each trial
	Untried     Standing = "untried"     // keeps the first shard that it loads, and gets no other
	Unreachable Standing = "unreachable" // hands its shards over
	Drained     Standing = "drained"     // hands its shards over, and gets none in any case
)

// DecodePlan returns the plan in a slot of the group, nil if it has no valid one for this count.
func DecodePlan(s *state.Slot, count int) *Plan {
	_, line, _ := bytes.Cut(s.Data, []byte("\n"))
	return ParsePlan(line, count)
}

// ParsePlan returns the plan that [Encode] has written, nil if it is not valid for this count.
func ParsePlan(line []byte, count int) *Plan {
	p := new(Plan)
	if json.Unmarshal(line, p) != nil || len(p.Owners) != count || len(p.Successors) != count {
		return nil
	}
	for i, owner := range p.Owners {
		if owner < 0 || p.Successors[i] < None || max(owner, p.Successors[i]) >= len(p.Workers) {
			return nil
		}
	}

	indexes := slices.Collect(p.Apart.All())
	for _, t := range p.Ledger.Troubles {
		indexes = append(indexes, t.Index)
	}
	if slices.ContainsFunc(indexes, func(i int) bool { return i < 0 || i >= count }) {
		return nil
	}
	return p
}

// Of returns the IDs of the planned owner and successor of a shard, 0 for none. p may be nil.
func (p *Plan) Of(index int) (owner, successor uint64) {
	if p == nil {
		return 0, 0
	}

	if s := p.Successors[index]; s != None {
		successor = p.Workers[s].ID
	}
	return p.Workers[p.Owners[index]].ID, successor
}

// Gives reports whether the worker with this ID is the planned owner of a shard. p may be nil.
func (p *Plan) Gives(id uint64, index int) bool {
	owner, _ := p.Of(index)
	return owner == id
}

// WorkerIDs returns the IDs of the plan's workers. p may be nil.
func (p *Plan) WorkerIDs() map[uint64]bool {
	ids := make(map[uint64]bool)
	if p != nil {
		for _, w := range p.Workers {
			ids[w.ID] = true
		}
	}
	delete(ids, 0)
	return ids
}

// Shares returns the number of shards of each planned owner, by ID. p may be nil.
func (p *Plan) Shares() map[uint64]int {
	counts := make(map[uint64]int)
	if p != nil {
		for _, owner := range p.Owners {
			counts[p.Workers[owner].ID]++
		}
	}
	return counts
}

// ID returns the plan's revision, which identifies the plan, or 0 if p is nil.
func (p *Plan) ID() uint64 {
	if p == nil {
		return 0
	}
	return p.Revision
}

// Worker returns the entry of a worker, zero if there is none. p may be nil.
func (p *Plan) Worker(id uint64) PlanWorker {
	if p != nil {
		if i := slices.IndexFunc(p.Workers, func(w PlanWorker) bool { return w.ID == id }); i >= 0 {
			return p.Workers[i]
		}
	}
	return PlanWorker{}
}

// IsLike reports whether other has the same workers, assignments and ledger as p. other may be nil.
func (p *Plan) IsLike(other *Plan) bool {
	return other != nil && slices.Equal(p.Workers, other.Workers) &&
		slices.Equal(p.Owners, other.Owners) && slices.Equal(p.Successors, other.Successors) &&
		slices.Equal(p.Apart, other.Apart) && reflect.DeepEqual(p.Ledger, other.Ledger)
}

// MustOutlive reports whether the plan must be saved in a key, so that it survives the loss of all
// its workers. That is so if deaths repeat, if shards are suspected or in quarantine, or if the set
// has fewer than minWorkers workers. It is also so if the set has only two nodes, or one node with
// several shards, because one shard could kill its owner and its successor and leave no worker to
// remember the deaths.
func (p *Plan) MustOutlive(minWorkers int) bool {
	nodes := make(map[string]bool)
	for _, w := range p.Workers {
		nodes[w.Node] = true
	}
	for _, d := range p.Ledger.OpenDeaths() {
		nodes[d.Node] = true
	}
	delete(nodes, "")

	unwitnessed := len(nodes) == 2 || len(nodes) == 1 && len(p.Owners) > 1 // a single shard on a single node cannot harm other shards
	return len(p.Ledger.OpenDeaths()) > 1 || p.Apart != nil || unwitnessed || len(p.WorkerIDs()) < minWorkers
}

// OnlyErrorsSince reports whether errors of the shards' functions are the only possible reason why p
// differs from an earlier plan, which may be nil. Such plans are frequent, so saving them all would
// fill the cluster's history of changes.
func (p *Plan) OnlyErrorsSince(earlier *Plan) bool {
	plain := func(p *Plan) bool { return p != nil && p.Ledger.OpenDeaths() == nil && p.Apart == nil }
	return p.Ledger.Troubles != nil && plain(p) && plain(earlier) && maps.Equal(p.WorkerIDs(), earlier.WorkerIDs())
}

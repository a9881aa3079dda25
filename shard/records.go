package shard

import (
	"bytes"
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/kith-go/kith/internal/raft/state"
)

// A set stores everything in the data of its slots, as JSON. So it needs no keys, and nothing stays
// behind when the last worker has gone. Nodes of several releases read these records: add fields,
// never rename them.

// workerRecord is the first line of a slot in the group of workers. The slot's token is the ID of
// the worker.
type workerRecord struct {
	Node    string `json:"node"`
	Client  string `json:"client,omitempty"`
	Count   int    `json:"count"`
	Weight  int    `json:"weight"`
	Leaving bool   `json:"leaving,omitempty"`

	// Stays means that Leaving only keeps a planner of release 0.4.0 from giving the worker shards.
	Stays bool `json:"stays,omitempty"`
	// Reports means that the worker sets the fields below, and reads them if it plans.
	Reports bool `json:"reports,omitempty"`
	Max     int  `json:"max,omitempty"` // see MaxShards
	Min     int  `json:"min,omitempty"` // see MinWorkers

	Serves  bool   `json:"serves,omitempty"`  // it has a shard that runs well
	Handles bool   `json:"handles,omitempty"` // its shards take calls
	Load    uint32 `json:"load,omitempty"`    // see loadSeconds
	Late    bool   `json:"late,omitempty"`    // a shard has been loading for too long
	failureReport

	Unreached []string `json:"unreached,omitempty"` // nodes that it cannot call
	Isolated  bool     `json:"isolated,omitempty"`  // it can call no node

	Blocked string `json:"blocked,omitempty"` // why the planner gives shards no owner
}

// failureReport is what a worker reports of its health.
type failureReport struct {
	Failing bool   `json:"failing,omitempty"`
	Trial   int    `json:"trial,omitempty"`  // the number of the trial that it asks for
	Failed  bitmap `json:"failed,omitempty"` // shards that avoid it
	Error   string `json:"error,omitempty"`  // the last one
	Hung    bool   `json:"hung,omitempty"`   // that was a shard that has not loaded in time
}

// needsAttention reports whether the slot of a worker may make the status of its set show a problem.
// It does not decode the record, since each status of a node looks at all workers.
func needsAttention(s *state.Slot) bool {
	line, _, _ := bytes.Cut(s.Data, []byte("\n"))
	return slices.ContainsFunc([]string{`"error":`, `"late":`, `"unreached":`, `"blocked":`}, func(field string) bool {
		return bytes.Contains(line, []byte(field))
	})
}

// plan is the second line of the group's first slot. It is never modified.
type plan struct {
	Revision uint64       `json:"revision"` // of the state that it was made for; identifies the plan
	Time     uint64       `json:"time"`     // agreed time
	Workers  []planWorker `json:"workers"`  // by ID

	// Owners and Successors have an index into Workers for each shard. A successor can be none. An
	// owner cannot, for release 0.4.0: shards without one have a last worker with the ID 0.
	Owners     []int `json:"owners"`
	Successors []int `json:"successors"`

	// Moves and Cause describe the difference from the plan before, for the timeline.
	Moves int    `json:"moves"`
	Cause string `json:"cause"`
}

type planWorker struct {
	ID   uint64 `json:"id"`
	Node string `json:"node"`

	Standing standing `json:"standing,omitempty"`
	Trial    int      `json:"trial,omitempty"` // the number of its trial, 0 for none
	Tries    int      `json:"tries,omitempty"` // the shard of that trial
}

// ownerRecord is the data of a slot in a shard's lock, once its owner has started or is late.
type ownerRecord struct {
	Since    uint64 `json:"since"`              // agreed time
	Draining uint64 `json:"draining,omitempty"` // since this agreed time
	Loading  bool   `json:"loading,omitempty"`  // it has not loaded in time
}

// record returns the record of a worker of s that has nothing to report.
func (s *Set) record() workerRecord {
	w := workerRecord{
		Node:    s.manager.queues.Name(),
		Count:   s.count,
		Weight:  s.weight,
		Reports: true,
		Max:     min(s.maxShards, MaxCount),
		Min:     s.minWorkers,
	}
	if s.client {
		w.Client = s.queues.Name()
	}
	return w
}

func encode[T workerRecord | plan | ownerRecord](record T) []byte {
	data, _ := json.Marshal(record) // these types cannot fail
	return data
}

// encodeWorker returns the data of a worker's slot. p may be nil.
func encodeWorker(w workerRecord, p *plan) []byte {
	if p == nil {
		return encode(w)
	}
	return slices.Concat(encode(w), []byte("\n"), encode(*p))
}

// decodeWorker returns the record of a slot in the group, or the zero record if it is invalid.
func decodeWorker(s *state.Slot) workerRecord {
	line, _, _ := bytes.Cut(s.Data, []byte("\n"))

	var w workerRecord
	if json.Unmarshal(line, &w) != nil || checkCount(w.Count) != nil || w.Weight < 1 || w.Weight > MaxWeight {
		return workerRecord{}
	}

	w.Leaving = w.Leaving && !w.Stays || s.Revoked
	w.Max = min(max(w.Max, 0), MaxCount)
	w.Trial = min(max(w.Trial, 0), math.MaxInt32/2)
	return w
}

// decodePlan returns the plan in a slot of the group, nil if it has no valid one for this count.
func decodePlan(s *state.Slot, count int) *plan {
	_, line, _ := bytes.Cut(s.Data, []byte("\n"))

	p := new(plan)
	if json.Unmarshal(line, p) != nil || len(p.Owners) != count || len(p.Successors) != count {
		return nil
	}
	for i, owner := range p.Owners {
		if owner < 0 || p.Successors[i] < none || max(owner, p.Successors[i]) >= len(p.Workers) {
			return nil
		}
	}
	return p
}

// of returns the IDs of the planned owner and successor of a shard, 0 for none. p may be nil.
func (p *plan) of(index int) (owner, successor uint64) {
	if p == nil {
		return 0, 0
	}

	if s := p.Successors[index]; s != none {
		successor = p.Workers[s].ID
	}
	return p.Workers[p.Owners[index]].ID, successor
}

// workerIDs returns the IDs of the plan's workers. p may be nil.
func (p *plan) workerIDs() map[uint64]bool {
	ids := make(map[uint64]bool)
	if p != nil {
		for _, w := range p.Workers {
			ids[w.ID] = true
		}
	}
	delete(ids, 0)
	return ids
}

// ownerIDs returns the number of shards of each planned owner, by ID. p may be nil.
func (p *plan) ownerIDs() map[uint64]int {
	counts := make(map[uint64]int)
	if p != nil {
		for _, owner := range p.Owners {
			counts[p.Workers[owner].ID]++
		}
	}
	return counts
}

// revision returns what identifies the plan, 0 if p is nil.
func (p *plan) revision() uint64 {
	if p == nil {
		return 0
	}
	return p.Revision
}

// workerOf returns the ID of the worker that has a slot in a shard's lock. It is the number at the
// end of the slot's member name.
func workerOf(s *state.Slot) uint64 {
	id, _ := strconv.ParseUint(s.Member[strings.LastIndexByte(s.Member, '#')+1:], 10, 64)
	return id
}

package shard

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/kith-go/kith/internal/raft/state"
)

// A set stores everything in the data of its slots, as JSON. So it uses no keys, and nothing stays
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
}

// plan is the second line of the group's first slot. It is never modified.
type plan struct {
	Revision uint64       `json:"revision"` // of the state that it was made for; identifies the plan
	Time     uint64       `json:"time"`     // agreed time
	Workers  []planWorker `json:"workers"`  // by ID

	// Owners and Successors have an index into Workers for each shard. A successor can be none.
	Owners     []int `json:"owners"`
	Successors []int `json:"successors"`

	// Moves and Cause describe the difference from the plan before, for the timeline.
	Moves int    `json:"moves"`
	Cause string `json:"cause"`
}

type planWorker struct {
	ID   uint64 `json:"id"`
	Node string `json:"node"`
}

// ownerRecord is the data of a slot in a shard's lock, once its owner has started.
type ownerRecord struct {
	Since    uint64 `json:"since"`              // agreed time
	Draining uint64 `json:"draining,omitempty"` // since this agreed time
}

// record returns the record of a worker of s.
func (s *Set) record(leaving bool) workerRecord {
	w := workerRecord{Node: s.manager.queues.Name(), Count: s.count, Weight: s.weight, Leaving: leaving}
	if s.client {
		w.Client = s.queues.Name()
	}
	return w
}

// planBytes returns about how large the plan for so many shards can be.
func planBytes(count int) int { return 8*count + 512 }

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
	return ids
}

// workerOf returns the ID of the worker that has a slot in a shard's lock. It is the number at the
// end of the slot's member name.
func workerOf(s *state.Slot) uint64 {
	id, _ := strconv.ParseUint(s.Member[strings.LastIndexByte(s.Member, '#')+1:], 10, 64)
	return id
}

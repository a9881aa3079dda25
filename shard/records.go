package shard

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/raft/state"
)

// A set stores its state in the data of its slots, as JSON, so nothing stays behind when the last
// worker has left. Nodes of several releases read these records: add fields, never rename them.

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

	// Compares means that the worker sets the fields below, and Recent, Slow and Took, and reads them
	// if it plans.
	Compares bool   `json:"compares,omitempty"`
	Run      uint64 `json:"run,omitempty"`     // its first ID, if it has joined again
	Resumes  bool   `json:"resumes,omitempty"` // its node has run the set until a session was lost
	Loads    bool   `json:"loads,omitempty"`   // the functions of the set call Handle or Draining
	Untried  bool   `json:"untried,omitempty"` // see probation
	Apart    bool   `json:"apart,omitempty"`   // its plan keeps shards apart

	Absent time.Duration `json:"absent,omitempty"` // before it joined again, since it last had a plan
}

// failureReport is what a worker reports of its health.
type failureReport struct {
	Failing bool   `json:"failing,omitempty"`
	Trial   int    `json:"trial,omitempty"`  // the number of the trial that it asks for
	Failed  bitmap `json:"failed,omitempty"` // shards that avoid it
	Error   string `json:"error,omitempty"`  // the last one
	Hung    bool   `json:"hung,omitempty"`   // that was a shard that has not loaded in time
	Worked  bool   `json:"worked,omitempty"` // it is failing, but has run a shard well before

	Blamed bitmap                `json:"blamed,omitempty"` // shards whose failures make it ask for a trial
	Recent []failedAttempt       `json:"recent,omitempty"` // the last ones among Failed
	Slow   bitmap                `json:"slow,omitempty"`   // shards whose load is slow
	Took   map[int]time.Duration `json:"took,omitempty"`   // to load the shards that are slow elsewhere
}

// failedAttempt is the last failure of a shard on a worker.
type failedAttempt struct {
	Index  int           `json:"index"`
	Began  instant       `json:"began"`
	Lasted time.Duration `json:"lasted,omitempty"` // since then; 0 if it has not loaded
}

// needsAttention reports whether the slot of a worker may make the status of its set show a problem.
// It does not decode the record, since each status of a node looks at all workers.
func needsAttention(s *state.Slot) bool {
	line, _, _ := bytes.Cut(s.Data, []byte("\n"))
	return slices.ContainsFunc([]string{`"error":`, `"late":`, `"unreached":`, `"blocked":`, `"apart":`}, func(field string) bool {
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

	Ledger ledger `json:"ledger,omitzero"`
	Apart  bitmap `json:"apart,omitempty"` // the suspects, and the shards in quarantine
}

type planWorker struct {
	ID   uint64 `json:"id"`
	Node string `json:"node"`

	Standing standing `json:"standing,omitempty"`
	Trial    int      `json:"trial,omitempty"` // the number of its trial, 0 for none
	Tries    int      `json:"tries,omitempty"` // the shard of that trial

	Run       uint64  `json:"run,omitempty"`       // as in its record
	Suspected instant `json:"suspected,omitempty"` // when it last got a suspect
}

// run returns what identifies the worker across its sessions.
func (w planWorker) run() uint64 { return cmp.Or(w.Run, w.ID) }

// ownerRecord is the data of a slot in a shard's lock, once its owner has started or is late.
type ownerRecord struct {
	Since    instant `json:"since"`
	Draining uint64  `json:"draining,omitempty"` // since this agreed time
	Loading  bool    `json:"loading,omitempty"`  // it has not loaded in time
}

// decodeOwner returns the record of a slot in a lock, or the zero record if it has none.
func decodeOwner(s *state.Slot) (r ownerRecord) {
	if len(s.Data) == 0 || json.Unmarshal(s.Data, &r) != nil {
		return ownerRecord{}
	}
	return r
}

// firstRecord returns the record with which the worker joins.
func (w *worker) firstRecord() workerRecord {
	s := w.set
	r := workerRecord{
		Node:     s.manager.queues.Name(),
		Count:    s.count,
		Weight:   s.weight,
		Reports:  true,
		Max:      min(s.maxShards, MaxCount),
		Min:      s.minWorkers,
		Compares: true,
		Run:      w.firstID,
		Absent:   w.absent,
		Resumes:  w.past.interrupted.Load(),
	}
	if s.client {
		r.Client = s.queues.Name()
	}
	return r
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
	maps.DeleteFunc(w.Took, func(index int, _ time.Duration) bool { return index < 0 || index >= w.Count })
	w.Recent = slices.DeleteFunc(w.Recent, func(a failedAttempt) bool { return a.Index < 0 || a.Index >= w.Count })
	return w
}

// decodePlan returns the plan in a slot of the group, nil if it has no valid one for this count.
func decodePlan(s *state.Slot, count int) *plan {
	_, line, _ := bytes.Cut(s.Data, []byte("\n"))
	return parsePlan(line, count)
}

func parsePlan(line []byte, count int) *plan {
	p := new(plan)
	if json.Unmarshal(line, p) != nil || len(p.Owners) != count || len(p.Successors) != count {
		return nil
	}
	for i, owner := range p.Owners {
		if owner < 0 || p.Successors[i] < none || max(owner, p.Successors[i]) >= len(p.Workers) {
			return nil
		}
	}

	indexes := slices.Collect(p.Apart.all())
	for _, t := range p.Ledger.Troubles {
		indexes = append(indexes, t.Index)
	}
	if slices.ContainsFunc(indexes, func(i int) bool { return i < 0 || i >= count }) {
		return nil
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

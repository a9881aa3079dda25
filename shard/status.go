package shard

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/shard/internal/record"
	"github.com/kith-go/kith/shard/internal/rules"
)

// Status describes a set at one moment. The caller owns it.
type Status struct {
	Name     string // the name of the set
	Count    int    // the number of shards
	Revision uint64 // the cluster's revision
	// PlanAge is the time since the last plan or, if there is no plan, since the newest worker
	// joined.
	PlanAge time.Duration
	Workers []Worker // in the order in which they joined; the first worker is the planner
	Shards  []Info   // by index
	// Blocked says why shards get no owner and what to do about it, such as that no worker has room.
	// It is "" if nothing prevents their assignment.
	Blocked string
}

// Worker describes one call of [Set.Run].
type Worker struct {
	Node   string // the node that the worker runs on
	Client string // the ID of the client that the node runs the worker for, "" for the node itself
	Token  uint64 // the worker's token in the group, which identifies the worker
	Weight int    // see [Weight]
	// Owned is the number of shards that the worker has, and Planned the number that the plan gives
	// it.
	Owned, Planned int
	Leaving        bool          // the worker is draining its shards, and gets no new ones
	Age            time.Duration // the time since the worker joined

	MaxShards   int  // see [MaxShards]; 0 for no limit
	Failing     bool // the worker's shards keep failing, so it gets no new ones
	Unreachable bool // the other workers cannot call its node, so it hands its shards over
	Drained     bool // its node is drained; see kith's Node.DrainShards
	// Error is the last error of the worker's function. It is "" unless the worker is failing, or a
	// shard has failed there recently.
	Error string
}

// Info describes a shard.
type Info struct {
	Index int    // from 0
	Owner string // the name of a node, "" if the shard has no owner
	Token uint64 // the owner's fencing token
	// Age is how long the owner has had the shard. It is 0 until the owner has called
	// [Shard.Handle] or [Shard.Draining].
	Age       time.Duration
	Successor string // the node that is next in the queue, "" if there is none
	Planned   string // the node that should own the shard, "" while there is no plan
	Moving    bool   // the shard has an owner, and the plan names another worker
	// Draining is how long the owner has been draining the shard. It is 0 in the first second.
	Draining time.Duration
	// Loading is how long the owner has been loading the shard. It is 0 until the load counts as
	// slow; see [LoadTimeout].
	Loading time.Duration
	// Failed is the number of workers on which the shard has failed recently.
	Failed int

	// Suspect means that the shard's owners keep dying, so the shard runs apart from the other
	// suspects. It may have no owner while it waits for its turn.
	Suspect bool
	// Quarantine says why the shard is in quarantine, "" if it is not. A quarantined shard has an
	// owner only during a trial; see [Set.Retry].
	Quarantine string
	// NextTrial is the time until a shard in quarantine is tried again, 0 if the trial is due or
	// under way.
	NextTrial time.Duration
}

// Status describes the set. It does not block: it reads this node's copy of the state, which can be
// old on a node that is cut off.
//
// Errors: [ErrNoWorkers], [ErrCount], [ErrInvalid], and the reason why the node has no state.
func (s *Set) Status() (Status, error) {
	const op = "describe shards"
	if s.invalid != nil {
		return Status{}, notDone(op, s.name, s.invalid)
	}

	c, err := s.read()
	if err == nil && len(c.Workers) == 0 {
		err = ErrNoWorkers
	}
	if err == nil {
		err = s.checkWorkers(c.Workers[0])
	}

	if err != nil {
		return Status{}, notDone(op, s.name, err)
	}
	return s.describe(c), nil
}

// read copies the slots of the set from this node's state.
func (s *Set) read() (c record.Content, err error) {
	c.Locks = make([][]*state.Slot, s.count)
	err = s.manager.replica.View(func(m *state.Machine) {
		group, _ := m.Queue(statepb.QueueName_GROUP, s.group)
		c.Revision, c.Time, c.Workers = m.Revision(), m.Time(), slices.Clone(group.Slots)
		c.Drained, c.Usage, c.ValueBytes = drainedNodes(m), m.Usage(), m.Limits().GetValueBytes()

		for i := range c.Locks {
			lock, _ := m.Queue(statepb.QueueName_LOCK, s.lock(i))
			c.Locks[i] = slices.Clone(lock.Slots)
		}
	})

	c.Time = max(c.Time, s.manager.agreedTime()) // the state has the time of its last change
	return c, err
}

func (s *Set) describe(c record.Content) Status {
	since := func(t uint64) time.Duration { return time.Duration(c.Time-min(t, c.Time)) * time.Millisecond }
	status := Status{
		Name:     s.name,
		Count:    s.count,
		Revision: c.Revision,
		PlanAge:  since(c.Workers[len(c.Workers)-1].Since),
		Shards:   make([]Info, s.count),
	}

	p := record.DecodePlan(c.Workers[0], s.count)
	if p != nil {
		status.PlanAge = since(p.Time)
	}

	owned, planned := make(map[uint64]int), make(map[uint64]int)
	for i, slots := range c.Locks {
		info := &status.Shards[i]
		info.Index = i

		plannedID, _ := p.Of(i)
		planned[plannedID]++
		if p != nil {
			info.Planned = p.Workers[p.Owners[i]].Node
		}
		if len(slots) > 1 {
			info.Successor = queue.Name(slots[1].Member)
		}
		if len(slots) == 0 {
			continue
		}

		holder := slots[0]
		owned[record.WorkerOf(holder)]++
		info.Owner, info.Token = queue.Name(holder.Member), holder.Token
		info.Moving = p != nil && record.WorkerOf(holder) != plannedID

		r := record.DecodeOwner(holder)
		if r.Since > 0 {
			info.Age = since(uint64(r.Since))
		}
		if r.Loading {
			info.Age, info.Loading = 0, info.Age
		}
		if r.Draining > 0 {
			info.Draining = since(r.Draining)
		}
	}

	var records []record.Worker
	for _, slot := range c.Workers {
		r := record.DecodeWorker(slot)
		if r.Count != s.count { // this worker is about to fail with ErrCount
			continue
		}

		records = append(records, r)
		status.Workers = append(status.Workers, Worker{
			Node:      r.Node,
			Client:    r.Client,
			Token:     slot.Token,
			Weight:    r.Weight,
			Owned:     owned[slot.Token],
			Planned:   planned[slot.Token],
			Leaving:   r.Leaving,
			Age:       since(slot.Since),
			MaxShards: r.Max,
			Failing:   r.Failing,
			Drained:   c.Drained[r.Node],
			Error:     r.Error,
		})
	}

	status.addReports(records, c.Usage)
	if p != nil {
		status.addLedger(p, record.Instant(c.Time))
	}
	return status
}

// addReports fills in the fields that depend on the records of several workers.
func (s *Status) addReports(records []record.Worker, usage state.Usage) {
	unreachable := rules.UnreachableNodes(records)
	for w, r := range records {
		s.Workers[w].Unreachable = unreachable[r.Node]
		s.Blocked = cmp.Or(s.Blocked, r.Blocked)

		for i := range min(8*len(r.Failed), s.Count) {
			if r.Failed.Has(i) {
				s.Shards[i].Failed++
			}
		}
	}

	if isFull(usage) && slices.ContainsFunc(s.Shards, func(i Info) bool { return i.Owner == "" }) {
		s.Blocked = fmt.Sprintf("locks have used up their part of the quota: raise the limit with `kith limits state_bytes=%dMiB`",
			state.StateBytesFor(2*usage.Other)>>20)
	}
}

// Sets describes all sets that have workers, by name. Applications call Node.ShardSets.
func (m *Manager) Sets() ([]Status, error) {
	return m.describeSets(func(*state.Machine, state.Queue) bool { return true })
}

// TroubledSets is Sets for the sets that may have a problem. It costs little while no set has a
// problem. Applications call Node.Status.
func (m *Manager) TroubledSets() ([]Status, error) { return m.describeSets(isTroubled) }

// isTroubled reports whether the status of a group's set may show a problem. It decodes no lock.
func isTroubled(m *state.Machine, group state.Queue) bool {
	if slices.ContainsFunc(group.Slots, record.NeedsAttention) {
		return true
	}

	owned, drained, prefix := 0, drainedNodes(m), group.Name+"/"
	for lock := range m.Queues(statepb.QueueName_LOCK, prefix, "") {
		if holder := lock.Slots[0]; drained[queue.Name(holder.Member)] || bytes.Contains(holder.Data, []byte(`"draining":`)) {
			return true
		}
		if !strings.Contains(lock.Name[len(prefix):], "/") { // otherwise the lock belongs to another set
			owned++
		}
	}
	return owned < record.DecodeWorker(group.Slots[0]).Count
}

// describeSets describes the sets that match, by name.
func (m *Manager) describeSets(match func(m *state.Machine, group state.Queue) bool) ([]Status, error) {
	var firsts []*state.Slot
	var names []string
	err := m.replica.View(func(machine *state.Machine) {
		for q := range machine.Queues(statepb.QueueName_GROUP, state.ShardPrefix, "") {
			if match(machine, q) {
				firsts, names = append(firsts, q.Slots[0]), append(names, strings.TrimPrefix(q.Name, state.ShardPrefix))
			}
		}
	})
	if err != nil {
		return nil, notDone("list shards", "", err)
	}

	var all []Status
	for i, name := range names {
		status, err := m.Set(name, record.DecodeWorker(firsts[i]).Count).Status()
		switch {
		case err == nil:
			all = append(all, status)
		case errors.Is(err, ErrNoWorkers), errors.Is(err, ErrCount): // the set has changed meanwhile
		case errors.Is(err, ErrInvalid): // the group does not belong to a set
		default:
			return nil, err
		}
	}
	return all, nil
}

// Stats counts what the workers of a set have done on one node. The node discards the counters about
// a minute after its last worker of the set has ended.
type Stats struct {
	Name  string // the name of the set
	Count int    // the number of shards
	// Owned is the number of shards that the node has now, and Draining how many of them drain.
	Owned, Draining int
	Acquired        uint64 // shards for which the function was started
	Moves           uint64 // shards that were drained and handed over
	Lost            uint64 // shards that ended with the session, or were revoked
	Failures        uint64 // errors and panics of the function, and loads that were given up
}

// Stats returns the counters of each set that this node runs or has just run, by name. Applications call
// Node.ShardStats.
func (m *Manager) Stats() []Stats {
	m.mu.Lock()
	defer m.mu.Unlock()

	m.forgetIdle()

	var all []Stats
	for name, s := range m.servers {
		all = append(all, Stats{
			Name:     name,
			Count:    s.count,
			Owned:    int(s.owned.Load()),
			Draining: int(s.draining.Load()),
			Acquired: s.acquired.Load(),
			Moves:    s.moves.Load(),
			Lost:     s.lost.Load(),
			Failures: s.failures.Load(),
		})
	}

	slices.SortFunc(all, func(a, b Stats) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

package shard

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// Status describes a set at one moment. The caller owns it.
type Status struct {
	Name     string // of the set
	Count    int    // of its shards
	Revision uint64 // the cluster's
	// PlanAge is the time since the last plan or, without one, since the newest worker joined.
	PlanAge time.Duration
	Workers []Worker // in the order in which they joined; the first one plans
	Shards  []Info   // by index
}

// Worker describes one call of [Set.Run].
type Worker struct {
	Node   string // that it runs on
	Client string // the ID of the client that the node runs it for, "" for the node itself
	Token  uint64 // in the group of workers; it identifies the worker
	Weight int    // see [Weight]
	// Owned is the number of shards that it has, and Planned the number that the plan gives it.
	Owned, Planned int
	Leaving        bool          // it drains its shards and gets no others
	Age            time.Duration // since it joined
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
}

// Status describes the set. It does not block: it reads this node's copy of the state, which can be
// old on a node that is cut off.
//
// Errors: [ErrNoWorkers], [ErrCount], [ErrInvalid], and why the node has no state.
func (s *Set) Status() (Status, error) {
	const op = "describe shards"
	if s.invalid != nil {
		return Status{}, notDone(op, s.name, s.invalid)
	}

	c, err := s.read()
	if err == nil && len(c.workers) == 0 {
		err = ErrNoWorkers
	}
	if err == nil {
		err = s.checkWorkers(c.workers[0])
	}

	if err != nil {
		return Status{}, notDone(op, s.name, err)
	}
	return s.describe(c), nil
}

// content is the slots of a set at one revision.
type content struct {
	revision, time uint64
	workers        []*state.Slot
	locks          [][]*state.Slot // by index
}

// read copies the slots of the set from this node's state.
func (s *Set) read() (c content, err error) {
	c.locks = make([][]*state.Slot, s.count)
	err = s.manager.replica.View(func(m *state.Machine) {
		group, _ := m.Queue(statepb.QueueName_GROUP, s.group)
		c.revision, c.time, c.workers = m.Revision(), m.Time(), slices.Clone(group.Slots)

		for i := range c.locks {
			lock, _ := m.Queue(statepb.QueueName_LOCK, s.lock(i))
			c.locks[i] = slices.Clone(lock.Slots)
		}
	})

	c.time = max(c.time, s.manager.agreedTime()) // the state has the time of its last change
	return c, err
}

func (s *Set) describe(c content) Status {
	since := func(t uint64) time.Duration { return time.Duration(c.time-min(t, c.time)) * time.Millisecond }
	status := Status{
		Name:     s.name,
		Count:    s.count,
		Revision: c.revision,
		PlanAge:  since(c.workers[len(c.workers)-1].Since),
		Shards:   make([]Info, s.count),
	}

	p := decodePlan(c.workers[0], s.count)
	if p != nil {
		status.PlanAge = since(p.Time)
	}

	owned, planned := make(map[uint64]int), make(map[uint64]int)
	for i, slots := range c.locks {
		info := &status.Shards[i]
		info.Index = i

		plannedID, _ := p.of(i)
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
		owned[workerOf(holder)]++
		info.Owner, info.Token = queue.Name(holder.Member), holder.Token
		info.Moving = p != nil && workerOf(holder) != plannedID

		var record ownerRecord
		if json.Unmarshal(holder.Data, &record) == nil {
			info.Age = since(record.Since)
		}
		if record.Draining > 0 {
			info.Draining = since(record.Draining)
		}
	}

	for _, slot := range c.workers {
		if record := decodeWorker(slot); record.Count == s.count { // others are about to fail
			status.Workers = append(status.Workers, Worker{
				Node:    record.Node,
				Client:  record.Client,
				Token:   slot.Token,
				Weight:  record.Weight,
				Owned:   owned[slot.Token],
				Planned: planned[slot.Token],
				Leaving: record.Leaving || slot.Revoked,
				Age:     since(slot.Since),
			})
		}
	}
	return status
}

// Sets describes all sets that have workers, by name. Applications call Node.ShardSets.
func (m *Manager) Sets() ([]Status, error) {
	var firsts []*state.Slot
	var names []string
	err := m.replica.View(func(machine *state.Machine) {
		for q := range machine.Queues(statepb.QueueName_GROUP, state.ShardPrefix, "") {
			firsts, names = append(firsts, q.Slots[0]), append(names, strings.TrimPrefix(q.Name, state.ShardPrefix))
		}
	})
	if err != nil {
		return nil, notDone("list shards", "", err)
	}

	var all []Status
	for i, name := range names {
		status, err := m.Set(name, decodeWorker(firsts[i]).Count).Status()
		switch {
		case err == nil:
			all = append(all, status)
		case errors.Is(err, ErrNoWorkers), errors.Is(err, ErrCount): // it has changed meanwhile
		case errors.Is(err, ErrInvalid): // the group is not that of a set
		default:
			return nil, err
		}
	}
	return all, nil
}

// Stats counts what the workers of a set have done on one node since it started.
type Stats struct {
	Name  string // of the set
	Count int    // of its shards
	// Owned is the number of shards that the node has now, and Draining how many of them drain.
	Owned, Draining int
	Acquired        uint64 // shards for which the function was started
	Moves           uint64 // shards that were drained and handed over
	Lost            uint64 // shards that ended with the session, or were revoked
	Failures        uint64 // errors and panics of the function
}

// Stats returns the counters of each set that this node has run, by name. Applications call
// Node.ShardStats.
func (m *Manager) Stats() []Stats {
	m.mu.Lock()
	defer m.mu.Unlock()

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

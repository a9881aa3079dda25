// Package replicatest simulates a cluster without consensus and network, for tests of packages kv, lock and group: one log
// in memory, and nodes that apply it, each with its own state machine and session.
package replicatest

import (
	"sync"
	"time"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// names lists the names of the members, in the order of their Raft IDs. Nodes take them in turn.
var names = []string{"alpha", "bravo", "charlie", "delta", "echo", "foxtrot", "golf", "hotel"}

// Cluster holds the simulated log, and the state that results from applying it. Its methods are safe
// for concurrent use.
type Cluster struct {
	limits *statepb.Limits

	mu      sync.Mutex // guards the fields below; taken before a node's
	log     [][]byte   // entries after the first two
	machine *state.Machine
	seq     uint64
	time    uint64
	nodes   []*Node
}

// proposer is the ID of the cluster's only proposer: the index of its registration.
const proposer = 2

// New returns a cluster with these limits; nil means the defaults.
func New(limits *statepb.Limits) *Cluster {
	c := &Cluster{limits: limits}
	c.machine = c.bootstrap()
	return c
}

func (c *Cluster) bootstrap() *state.Machine {
	first := &statepb.Cluster{
		Id: "c", Feature: state.Feature, Limits: c.limits, NextMember: uint64(len(names)) + 1, Configuration: &statepb.Configuration{Index: 1},
	}
	for i, name := range names {
		first.Members = append(first.Members, &statepb.Member{RaftId: uint64(i + 1), Name: name, Pid: uint32(i + 1)})
		first.Configuration.Voters = append(first.Configuration.Voters, uint64(i+1))
	}
	m, err := state.Bootstrap(first, 1, 1)
	if err != nil {
		panic(err)
	}
	apply(m, encode(&statepb.Entry{Term: 1, Batches: []*statepb.Batch{{Registration: &statepb.Registration{Member: 1, Incarnation: 1}}}}))
	return m
}

func encode(e *statepb.Entry) []byte {
	data, err := e.MarshalVT()
	if err != nil {
		panic(err)
	}
	return data
}

func apply(m *state.Machine, data []byte) state.Outcome {
	out, err := m.Apply(m.Index()+1, 1, data)
	if err != nil {
		panic(err)
	}
	return out
}

// commit appends an entry and applies it on all nodes that are not delayed. mu is held.
func (c *Cluster) commit(e *statepb.Entry) (result *statepb.Result) {
	e.Term, e.Time = 1, c.time
	data := encode(e)
	c.log = append(c.log, data)
	for _, a := range apply(c.machine, data).Answers {
		result = a.Result.Message()
	}
	for _, n := range c.nodes {
		if !n.delayed {
			n.catchUp()
		}
	}
	return result
}

// change calls fn with mu held, and then the listeners for the changed names.
func (c *Cluster) change(fn func()) {
	c.mu.Lock()
	fn()
	var calls []func()
	for _, n := range c.nodes {
		calls = append(calls, n.takeCalls()...)
	}
	c.mu.Unlock()
	for _, call := range calls {
		call()
	}
}

// Propose commits a command.
func (c *Cluster) Propose(cmd *statepb.Command) (result *statepb.Result) {
	c.change(func() {
		c.seq++
		cmd.Seq = c.seq
		result = c.commit(&statepb.Entry{Batches: []*statepb.Batch{{Proposer: proposer, Low: c.seq, Commands: []*statepb.Command{cmd}}}})
	})
	return result
}

// Advance advances the agreed time.
func (c *Cluster) Advance(d time.Duration) {
	c.change(func() {
		c.time += uint64(d / time.Millisecond)
		c.commit(&statepb.Entry{})
	})
}

// End ends a session that was not renewed: first the context of the session's owner ends, and then
// the cluster releases everything that belongs to the session (S11).
func (c *Cluster) End(session uint64) {
	c.change(func() {
		for _, n := range c.nodes {
			n.endSession(session)
		}
		c.commit(&statepb.Entry{Ended: []uint64{session}})
	})
}

// View calls fn with the state after the whole log has been applied.
func (c *Cluster) View(fn func(*state.Machine)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	fn(c.machine)
}

// Revision returns the cluster's revision.
func (c *Cluster) Revision() (r uint64) {
	c.View(func(m *state.Machine) { r = m.Revision() })
	return r
}

// Entries returns the number of entries that were committed.
func (c *Cluster) Entries() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.log)
}

// Queue returns the slots of a queue, from the head.
func (c *Cluster) Queue(kind statepb.QueueName_Kind, name string) (slots []state.Slot) {
	c.View(func(m *state.Machine) {
		q, _ := m.Queue(kind, name)
		for _, s := range q.Slots {
			slots = append(slots, *s)
		}
	})
	return slots
}

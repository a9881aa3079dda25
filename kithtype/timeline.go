package kithtype

import (
	"time"
)

// TimelineEvent is something that has happened in the cluster, such as an election, a lost session
// or a full disk.
type TimelineEvent struct {
	// Time is when the node noticed the event, by its own clock.
	Time time.Time `json:"time"`
	// Kind says what the event is about.
	Kind TimelineKind `json:"kind"`
	// Nodes are the nodes that noticed the event. It is empty for events that all nodes learn from
	// the log or from an election.
	Nodes []string `json:"nodes,omitempty"`
	// Text describes the event for people. Its wording can change between releases.
	Text string `json:"text"`
	// Cause says why the event happened, "" if the node does not know.
	Cause string `json:"cause,omitempty"`
	// ID is the same on all nodes for an event that all nodes learn of. It is "" for events that a
	// node noticed by itself.
	ID string `json:"id,omitempty"`
}

// TimelineKind says what a [TimelineEvent] is about. Later releases may add kinds.
type TimelineKind string

const (
	// TimelineElection means that there is a new leader, or none.
	TimelineElection TimelineKind = "election"
	// TimelineMembers means that the voters, the learners or the peers list have changed.
	TimelineMembers TimelineKind = "members"
	// TimelineSession means that a session has ended, with everything that belonged to it.
	TimelineSession TimelineKind = "session"
	// TimelineLock means that a holder has lost one or several locks, or was asked to release one.
	TimelineLock TimelineKind = "lock"
	// TimelineGroup means that a group has lost a member, perhaps its leader, or that an empty
	// group has gained a leader.
	TimelineGroup TimelineKind = "group"
	// TimelineShards means that the shards of a set get new owners.
	TimelineShards TimelineKind = "shards"
	// TimelineDisk means that a node cannot write its log or a snapshot, or can do so again.
	TimelineDisk TimelineKind = "disk"
	// TimelinePeer means that gossip reports that a node is gone, is unreachable, or is back.
	TimelinePeer TimelineKind = "peer"
	// TimelineNode means that a node has started, or has lost its state.
	TimelineNode TimelineKind = "node"
	// TimelineObservers sums up the observers that have joined, left or failed in half a minute.
	TimelineObservers TimelineKind = "observers"
)

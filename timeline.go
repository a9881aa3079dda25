package kith

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"time"

	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/transport"
)

// TimelineEvent is something that has happened in the cluster, such as an election.
// See [kithtype.TimelineEvent] for its fields.
type TimelineEvent = kithtype.TimelineEvent

// TimelineKind says what a [TimelineEvent] is about. Later releases may add kinds.
type TimelineKind = kithtype.TimelineKind

const (
	// TimelineElection means that there is a new leader, or none.
	TimelineElection TimelineKind = kithtype.TimelineElection
	// TimelineMembers means that the voters, the learners or the peers list have changed.
	TimelineMembers TimelineKind = kithtype.TimelineMembers
	// TimelineSession means that a session has ended, with everything that belonged to it.
	TimelineSession TimelineKind = kithtype.TimelineSession
	// TimelineLock means that a holder has lost one or several locks, or was asked to release one.
	TimelineLock TimelineKind = kithtype.TimelineLock
	// TimelineGroup means that a group has lost a member, perhaps its leader, or that an empty
	// group has gained a leader. When a session ends, a single event lists all groups and locks
	// that the session held.
	TimelineGroup TimelineKind = kithtype.TimelineGroup
	// TimelineShards means that the shards of a set get new owners.
	TimelineShards TimelineKind = kithtype.TimelineShards
	// TimelineDisk means that a node cannot write its log or a snapshot, or can do so again.
	TimelineDisk TimelineKind = kithtype.TimelineDisk
	// TimelinePeer means that gossip reports that a node is gone, is unreachable, or is back.
	TimelinePeer TimelineKind = kithtype.TimelinePeer
	// TimelineNode means that a node has started, or has lost its state.
	TimelineNode TimelineKind = kithtype.TimelineNode
	// TimelineObservers means that observers have joined, left or failed. One event covers half a
	// minute.
	TimelineObservers TimelineKind = kithtype.TimelineObservers
)

// Timeline returns the events that this node has seen after the given time, oldest first. The node
// keeps the latest 256 events of each kind, and none from before its start. Timeline does not
// block. The caller must not change the Nodes of an event.
func (n *Node) Timeline(after time.Time) []TimelineEvent { return n.timeline.Since(after) }

// WatchTimeline streams the events of [Node.Timeline], and then each new event. The stream ends
// when ctx ends, or with [ErrClosed] when the node has ended. A reader that is too slow misses
// events that are no longer kept.
func (n *Node) WatchTimeline(ctx context.Context, after time.Time) iter.Seq2[TimelineEvent, error] {
	return func(yield func(TimelineEvent, error) bool) {
		watching, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(n.ctx, cancel)()

		for e := range n.timeline.Watch(watching, after) {
			if !yield(e, nil) {
				return
			}
		}

		if ctx.Err() == nil {
			yield(TimelineEvent{}, ErrClosed)
		}
	}
}

// handleTimeline serves the timeline to other nodes.
func (n *Node) handleTimeline(_ context.Context, r transport.Message) (transport.Message, error) {
	var after time.Time
	if len(r.Body) > 0 {
		if err := after.UnmarshalText(r.Body); err != nil {
			return transport.Message{}, fmt.Errorf("kith: timeline: %w", err)
		}
	}

	return jsonMessage(n.Timeline(after))
}

// jsonMessage returns a message whose body is v in JSON.
func jsonMessage(v any) (transport.Message, error) {
	body, err := json.Marshal(v)
	header := transport.Header{transport.ContentType: "application/json"}
	return transport.Message{Header: header, Body: body}, err
}

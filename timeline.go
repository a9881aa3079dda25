package kith

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"time"

	"github.com/kith-go/kith/internal/node/timeline"
	"github.com/kith-go/kith/transport"
)

// TimelineEvent is something that has happened: another leader, a lost session with its locks, a full disk.
type TimelineEvent = timeline.Event

// Timeline returns what has happened after a time, the oldest event first, as this node has seen it since it started. It keeps the latest
// 256 events of each kind. The caller must not change the Nodes of an event.
func (n *Node) Timeline(after time.Time) []TimelineEvent { return n.timeline.Since(after) }

// WatchTimeline streams the events of [Node.Timeline], and then each new one. It ends when ctx ends, or with [ErrClosed] when the node has
// ended. A reader that is too slow misses events that are no longer kept.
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
	body, err := json.Marshal(n.Timeline(after))
	return transport.Message{Header: transport.Header{transport.ContentType: "application/json"}, Body: body}, err
}

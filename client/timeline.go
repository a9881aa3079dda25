package client

import (
	"context"
	"encoding/json"
	"iter"
	"maps"
	"net/url"
	"time"

	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/kithtype"
)

// Timeline is the reply to GET /events.
type Timeline struct {
	// Events are what has happened in the cluster, the oldest first.
	Events []kithtype.TimelineEvent `json:"events"`
	// Silent are the listed peers that did not answer. Events that only those peers have seen are
	// missing.
	Silent []string `json:"silent"`
}

// Timeline returns the cluster's events after since. With the zero time, it returns all events that
// the nodes remember. In a fleet the agent asks the same nodes as for [Client.Diagnose].
func (c *Client) Timeline(ctx context.Context, since time.Time) (t Timeline, err error) {
	_, err = c.decode(ctx, timelineRequest(since), &t)
	return t, err
}

// TimelineAll is [Client.Timeline] that asks every node of a fleet, including the observers. The
// agent opens a connection to each.
func (c *Client) TimelineAll(ctx context.Context, since time.Time) (t Timeline, err error) {
	r := timelineRequest(since)
	r.query.Set("all", "true")
	_, err = c.decode(ctx, r, &t)
	return t, err
}

// WatchTimeline returns what has happened after a time, as the agent's node has seen it, and then
// each new event. It changes agents, and ends, like [Client.Watch]. The next agent continues after
// the time of the last event, with what its own node has seen.
func (c *Client) WatchTimeline(ctx context.Context, since time.Time) iter.Seq2[kithtype.TimelineEvent, error] {
	start := func() cursor[kithtype.TimelineEvent] { return &timelineCursor{since} }
	return follow(ctx, c, timelineRequest(since), decodeTimelineEvent, start)
}

func decodeTimelineEvent(name, data string) (e kithtype.TimelineEvent, known bool, err error) {
	if name != httpwire.EventHappened {
		return e, false, nil
	}
	return e, true, json.Unmarshal([]byte(data), &e)
}

// timelineCursor is the position of a watch of the timeline.
type timelineCursor struct{ since time.Time }

func (c *timelineCursor) resume(query url.Values) { maps.Copy(query, timelineRequest(c.since).query) }

func (c *timelineCursor) advance(e kithtype.TimelineEvent, yield func(kithtype.TimelineEvent) bool) bool {
	if e.Time.After(c.since) {
		c.since = e.Time
	}
	return yield(e)
}

func timelineRequest(since time.Time) request {
	r := request{op: "get events", path: "/events", query: url.Values{}}
	if !since.IsZero() {
		r.query.Set("since", since.Format(time.RFC3339Nano))
	}
	return r
}

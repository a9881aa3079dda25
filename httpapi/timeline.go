package httpapi

import (
	"context"
	"encoding/json"
	"iter"
	"net/http"
	"slices"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/timeline"
	"github.com/kith-go/kith/transport"
)

// Timeline is the reply to GET /events.
type Timeline struct {
	// Events are what has happened in the cluster, the oldest first.
	Events []kith.TimelineEvent `json:"events"`
	// Silent are the listed peers that did not answer. Events that only those peers have seen are
	// missing.
	Silent []string `json:"silent"`
}

// timeline serves /events.
func (h *Handler) timeline(w http.ResponseWriter, r *http.Request) error {
	p := parse(r, "all", "since", "timeout")
	askAll := p.flag("all")
	since := parameter(p, "since", "a time such as 2026-11-21T03:10:00Z, or how long ago, such as 10m", ParseSince)
	if r.Method == http.MethodGet && wantsEvents(r) {
		if p.err != nil {
			return p.err
		}

		return serveStream(h, w, r, func(s *eventStream, e kith.TimelineEvent) error { return s.send(httpwire.EventHappened, e) },
			func(ctx context.Context) iter.Seq2[kith.TimelineEvent, error] {
				return h.node.WatchTimeline(ctx, since)
			})
	}

	ctx, err := p.context(r)
	if err != nil {
		return err
	}

	ctx, cancel := h.late.WithTimeout(ctx, infoTimeout, late.Question)
	defer cancel()
	after, err := since.MarshalText()
	if err != nil {
		return invalid("since: %w", err)
	}

	status := h.node.Status()
	fleet := h.fleet(status)
	own, nodes, silent := status.Name, [][]timeline.Event{nil}, []string{}
	for _, e := range h.node.Timeline(since) {
		nodes[0] = append(nodes[0], timeline.Event(e))
	}

	for m, err := range h.node.RequestAll(ctx, transport.SubjectTimeline, after, transport.To(fleet.Asked(own, askAll)...)) {
		var events []timeline.Event
		switch {
		case m.Peer == own:
		case err != nil || json.Unmarshal(m.Body, &events) != nil:
			silent = append(silent, m.Peer)
		default:
			nodes = append(nodes, events)
		}
	}

	slices.Sort(silent)
	silent, _ = fleet.SplitObservers(silent) // an observer that has gone is not a problem
	return reply(w, Timeline{Events: orEmpty(timeline.Merge(nodes...)), Silent: orEmpty(silent)})
}

// ParseSince reads a time as the API does: in the form of RFC 3339, or as a duration before now.
func ParseSince(text string) (time.Time, error) {
	if ago, err := ParseDuration(text); err == nil {
		return time.Now().Add(-ago), nil
	}
	return time.Parse(time.RFC3339, text)
}

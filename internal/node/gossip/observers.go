package gossip

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/timeline"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/membership"
)

const (
	// reportEvery is how long changes of observers are collected for one report.
	reportEvery = 30 * time.Second
	// namesShown is how many observers a report names for each kind of change.
	namesShown = 3
)

// ObserverReport keeps observers that come and go from flooding the log. It sums up their changes, so
// that a deployment of a hundred replicas is one timeline event and one log line. It is safe for
// concurrent use.
type ObserverReport struct {
	changed chan struct{} // capacity 1

	mu                   sync.Mutex // guards the fields below
	joined, left, failed tally
}

// tally counts the changes of one kind, and keeps the first names.
type tally struct {
	count int
	names []string
}

// NewObserverReport returns a report without changes.
func NewObserverReport() *ObserverReport { return &ObserverReport{changed: make(chan struct{}, 1)} }

// Add counts a change of another observer. It does not block.
func (r *ObserverReport) Add(c membership.Change) {
	r.mu.Lock()
	defer r.mu.Unlock()

	switch c.Kind {
	case membership.Joined, membership.Returned, membership.Restarted:
		r.joined.add(c.Member.Name)
	case membership.Left:
		r.left.add(c.Member.Name)
	case membership.Failed:
		r.failed.add(c.Member.Name)
	default:
		return
	}
	wakeup.Signal(r.changed)
}

// Run reports the changes half a minute after the first of them, until ctx ends.
func (r *ObserverReport) Run(ctx context.Context, events *timeline.Log, log *slog.Logger) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.changed:
		}
		if !wakeup.Sleep(ctx, reportEvery) {
			return
		}

		if text := r.take(); text != "" {
			events.Add(timeline.Event{Kind: kithtype.TimelineObservers, Text: "observers: " + text})
			log.Info("observers have changed", "changes", text)
		}
	}
}

// take describes the changes and forgets them. It returns "" if there are none.
func (r *ObserverReport) take() string {
	r.mu.Lock()
	defer r.mu.Unlock()

	var parts []string
	describe := func(t *tally, verb string) {
		if t.count > len(t.names) {
			t.names = append(t.names, "…")
		}
		if t.count > 0 {
			parts = append(parts, fmt.Sprintf("%d %s (%s)", t.count, verb, strings.Join(t.names, ", ")))
		}
		*t = tally{}
	}

	describe(&r.joined, "joined")
	describe(&r.left, "left")
	describe(&r.failed, "failed")
	return strings.Join(parts, ", ")
}

func (t *tally) add(name string) {
	if t.count++; len(t.names) < namesShown {
		t.names = append(t.names, name)
	}
}

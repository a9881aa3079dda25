package drainer

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/node/doctor"
	"github.com/kith-go/kith/internal/raft/draining"
	"github.com/kith-go/kith/internal/raft/state"
)

// checkInterval is the pause between two calls of a check.
const checkInterval = time.Second

// check is a check of the program.
type check struct {
	name  string
	call  func() error
	guard doctor.Guard[string]

	// Guarded by Drainer.mu.
	verdict verdict
	failure string // the last error
}

// AddCheck adds a check, until remove is called. It does not block.
func (d *Drainer) AddCheck(name string, call func() error) (remove func()) {
	c := &check{name: name, call: call}

	d.mu.Lock()
	defer d.mu.Unlock()
	d.checks = append(d.checks, c)
	wakeup.Signal(d.added)

	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.checks = slices.DeleteFunc(d.checks, func(other *check) bool { return other == c })
		wakeup.Signal(d.wake)
	}
}

// runChecks calls the checks at intervals, until ctx ends.
func (d *Drainer) runChecks(ctx context.Context) {
	for {
		d.mu.Lock()
		checks := slices.Clone(d.checks)
		d.mu.Unlock()

		var checking sync.WaitGroup
		for _, c := range checks {
			checking.Go(func() { d.runCheck(ctx, c) })
		}
		checking.Wait()

		var again <-chan time.Time
		if len(checks) > 0 {
			again = time.After(checkInterval)
		}
		select {
		case <-again:
		case <-d.added:
		case <-ctx.Done():
			return
		}
	}
}

func (d *Drainer) runCheck(ctx context.Context, c *check) {
	began := time.Now()
	calling, cancel := context.WithTimeout(ctx, failsFor)
	defer cancel()

	failure, err := c.guard.Do(calling, func() (string, error) {
		if err := c.call(); err != nil {
			return fmt.Sprintf("it fails: %.200s", err), nil // the method Error is the program's code too
		}
		return "", nil
	})
	if err != nil {
		failure = err.Error()
	}
	if ctx.Err() != nil {
		return
	}

	d.mu.Lock()
	defer d.mu.Unlock()

	before := c.verdict
	c.verdict = before.next(began, time.Now(), failure != "")
	if failure != "" && (!before.drains || !before.fails) { // errors that differ each time must not cause writes
		c.failure = failure
	}
	if c.verdict.drains != before.drains || c.verdict.fails != before.fails || before.since.IsZero() {
		wakeup.Signal(d.wake)
	}
}

// checkResults are the verdicts of all checks at one moment.
type checkResults struct {
	pending bool            // a check has no result yet
	unfit   map[string]bool // by the name of each check: it fails now, or still drains the node

	// These describe the checks that drain the node.
	names, reasons []string
	failing        bool // one of them fails now
	unproven       bool // one of them has never passed
}

func (d *Drainer) results() (r checkResults) {
	d.mu.Lock()
	defer d.mu.Unlock()

	r.unfit = make(map[string]bool, len(d.checks))
	for _, c := range d.checks {
		v := c.verdict
		r.pending = r.pending || v.since.IsZero()
		r.unfit[c.name] = r.unfit[c.name] || v.fails || v.drains
		if !v.drains {
			continue
		}

		reason := fmt.Sprintf("check %q: %s", c.name, c.failure)
		if !v.fails {
			reason = fmt.Sprintf("check %q: it has failed, and must pass for %v", c.name, v.recovery())
		}
		r.names, r.reasons = append(r.names, c.name), append(r.reasons, strings.ToValidUTF8(reason, "?"))
		r.failing, r.unproven = r.failing || v.fails, r.unproven || !v.hasPassed
	}

	slices.Sort(r.names)
	r.names = slices.Compact(r.names)
	return r
}

// areShared reports whether each of these checks, which this node fails, fails on most nodes that have it.
func areShared(m *state.Machine, self string, names []string) bool {
	margin := make(map[string]int) // the other nodes that fail a check, minus those that pass it
	for item := range m.Range(draining.ChecksPrefix, "") {
		var unfit map[string]bool
		if item.Key == draining.ChecksPrefix+self || json.Unmarshal(item.Value, &unfit) != nil {
			continue
		}

		for name, fails := range unfit {
			if fails {
				margin[name]++
			} else {
				margin[name]--
			}
		}
	}
	return !slices.ContainsFunc(names, func(name string) bool { return margin[name] < 0 })
}

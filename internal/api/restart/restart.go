// Package restart paces and reports the functions of a program that kith calls again after a
// failure: a leader of Replica.Lead, or a key of shard.Each.
package restart

import (
	"fmt"
	"log/slog"
	"maps"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/net/logbudget"
)

const (
	// calmTime is how long a function must run without a failure, after its pause, for its streak
	// to end.
	calmTime = time.Minute
	// reportAfter is the number of consecutive failures from which a streak is reported as a
	// problem.
	reportAfter = 3
	// maxNamed is how many functions the problems name.
	maxNamed = 3
)

var pauses = retry.Backoff{Min: time.Second, Max: 30 * time.Second}

// Tracker counts the failures of functions, by name. It is safe for concurrent use.
type Tracker struct {
	log      *slog.Logger
	describe func(name string) string
	budget   logbudget.Budget // thousands of functions may fail for one cause

	mu      sync.Mutex // guards streaks
	streaks map[string]streak
}

// streak is a series of consecutive failures of one function.
type streak struct {
	failures int
	cause    string    // the last error
	end      time.Time // when the streak ends, unless the function fails again
}

// NewTracker returns a Tracker. describe returns the words for a function in logs and problems,
// such as `the leader of group "db"`.
func NewTracker(log *slog.Logger, describe func(name string) string) *Tracker {
	return &Tracker{log: log, describe: describe, streaks: make(map[string]streak)}
}

// Call returns the result of fn. It logs a panic with its stack, and returns it as an error.
func (t *Tracker) Call(name string, fn func() error) (err error) {
	defer func() {
		if value := recover(); value != nil {
			err = fmt.Errorf("panic: %v", value)
			if t.budget.Allow(err.Error(), time.Now()) {
				t.log.Error("work has panicked", "work", t.describe(name), "error", err, "stack", string(debug.Stack()))
			}
		}
	}()
	return fn()
}

// Failed counts and logs a failure, and returns the pause before the next call.
func (t *Tracker) Failed(name string, err error) (pause time.Duration) {
	now, cause := time.Now(), err.Error()

	t.mu.Lock()
	failures := 1
	if last := t.streaks[name]; now.Before(last.end) {
		failures += last.failures
	}
	pause = retry.Jitter(pauses.After(failures))
	t.streaks[name] = streak{failures, cause, now.Add(pause + calmTime)}
	t.mu.Unlock()

	if t.budget.Allow(name+"\n"+cause, now) {
		t.log.Warn("work has failed, and starts again after a pause",
			"work", t.describe(name), "error", err, "failures", failures, "pause", pause.Round(time.Millisecond))
	}
	return pause
}

// Prolong keeps a streak from ending for another calmTime, because the cause may still be there.
func (t *Tracker) Prolong(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()

	now := time.Now()
	if s := t.streaks[name]; now.Before(s.end) && s.end.Sub(now) < calmTime {
		s.end = now.Add(calmTime)
		t.streaks[name] = s
	}
}

// Forget ends the streak of a function.
func (t *Tracker) Forget(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()

	delete(t.streaks, name)
}

// Problems describes the functions that keep failing, for Node.AddProblems.
func (t *Tracker) Problems() (problems []string) {
	now := time.Now()
	t.mu.Lock()
	failing := maps.Clone(t.streaks)
	t.mu.Unlock()
	maps.DeleteFunc(failing, func(_ string, s streak) bool { return s.failures < reportAfter || now.After(s.end) })

	names := slices.Sorted(maps.Keys(failing))
	for _, name := range names[:min(len(names), maxNamed)] {
		s := failing[name]
		problems = append(problems, fmt.Sprintf("%s has failed %d times in a row: %.300q", t.describe(name), s.failures, s.cause))
	}
	if len(names) > maxNamed {
		problems[maxNamed-1] += fmt.Sprintf(" (and %d more keep failing)", len(names)-maxNamed)
	}
	return problems
}

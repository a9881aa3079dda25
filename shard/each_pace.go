package shard

import (
	"context"
	"runtime"
	"time"
)

const (
	// With MaxLoads, a start of a call counts as a load for limitedStart. Each cannot see when a
	// function has loaded, and the limit must not apply to the calls that run.
	limitedStart = 20 * time.Millisecond
	// Without MaxLoads, defaultStarts calls start at a time, and each start counts for defaultStart.
	// That costs an idle node little time. On a busy node, the wait for a processor sets the pace.
	defaultStarts, defaultStart = 32, time.Millisecond

	// A restart is quick if the key changes within quickCall of the start of its call. After
	// freeRestarts quick restarts in a row, the next call begins a second after the previous one, and
	// the later calls maxRestartPause after theirs.
	quickCall, freeRestarts, maxRestartPause = time.Second, 3, 2 * time.Second
	// restlessAfter is the number of quick restarts in a row from which a key is reported.
	restlessAfter = freeRestarts + 3
)

// startGate paces the starts of a worker's calls. Thousands of calls that start together, as after
// the crash of another worker, would overload the systems that they connect to, and keep the node's
// own goroutines from running.
type startGate struct {
	turns chan struct{} // has a value for each start that counts
	hold  time.Duration
}

func newStartGate(maxLoads int) startGate {
	if maxLoads > 0 {
		return startGate{make(chan struct{}, maxLoads), limitedStart}
	}
	return startGate{make(chan struct{}, defaultStarts), defaultStart}
}

// pass blocks until a call may start, and reports false if ctx ends first.
func (g startGate) pass(ctx context.Context) bool {
	select {
	case g.turns <- struct{}{}:
	case <-ctx.Done():
		return false
	}

	time.AfterFunc(g.hold, func() {
		runtime.Gosched() // the calls that have started go first
		<-g.turns
	})
	return true
}

// restartPace keeps a function that writes its own key from restarting as fast as the cluster
// writes. The zero value is the pace of a key's first call.
type restartPace struct {
	quick int       // the number of quick restarts in a row
	due   time.Time // the call does not begin before this time
}

// next returns the pace of the call that replaces another one because the key has changed. The
// argument began is when the replaced call began, or zero if it was still waiting.
func (p restartPace) next(began, now time.Time) restartPace {
	switch {
	case began.IsZero(): // further changes must not postpone the call
		return p
	case now.Sub(began) >= quickCall:
		return restartPace{}
	}

	pause := min(time.Duration(max(p.quick+1-freeRestarts, 0))*time.Second, maxRestartPause)
	return restartPace{quick: p.quick + 1, due: began.Add(pause)}
}

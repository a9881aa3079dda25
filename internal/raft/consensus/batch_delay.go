package consensus

import (
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

const (
	// maxBatchDelay is about the time for a result to reach a nearby node, and for that node's next
	// command to come back.
	maxBatchDelay = 200 * time.Microsecond
	// maxExpected is the largest number of commands for which maxBatchDelay is enough.
	maxExpected = 8

	// A larger group of callers gets commandDelay more for each command, up to maxGroupDelay.
	commandDelay  = 10 * time.Microsecond
	maxGroupDelay = 2 * time.Millisecond
	// maxMisses limits the back-off to 2^maxMisses entries. The leader backs off when the expected
	// callers do not send their next commands in time.
	maxMisses = 6
)

// batchDelay makes a leader with nothing in flight wait for the commands that it expects. Clients
// whose commands were in one entry tend to send the next ones at the same time; without the delay
// the first command gets an entry of its own, and the other commands wait for that entry.
//
// With few callers, the leader expects as many commands as the largest of the last entries had.
// That makes handovers of a contended lock a third faster, and changes nothing for commands that
// come one at a time.
//
// With more callers, the leader expects those that were just answered to join the callers that are
// already waiting. Otherwise the callers form two groups that take turns, and each command waits
// for two syncs. The delay yields a fifth more writes per second. If the callers do not return in
// time, for example because commands arrive independently of results, the leader waits less and
// less often.
type batchDelay struct {
	sizes   [3]int // commands in the last entries
	entries int
	idle    time.Duration // when the last entry in flight was applied, or its callers were answered

	group  int // commands that were answered or waiting at that time
	misses int // groups in a row that did not return in time
	skips  int // entries before the leader waits for a group again
}

// remaining returns how much longer to wait, given the number of commands that can be proposed now.
func (b *batchDelay) remaining(now time.Duration, commands int) time.Duration {
	expected, delay := slices.Max(b.sizes[:]), maxBatchDelay
	switch {
	case b.awaitsGroup():
		expected, delay = b.group, min(delay+time.Duration(b.group)*commandDelay, maxGroupDelay)
	case expected > maxExpected:
		return 0
	}

	if commands >= expected {
		return 0
	}
	return max(0, delay-(now-b.idle))
}

func (b *batchDelay) awaitsGroup() bool { return b.group > maxExpected && b.skips == 0 }

// oneAtATime reports whether the last entries had one command each.
func (b *batchDelay) oneAtATime() bool { return slices.Max(b.sizes[:]) == 1 }

// applied is called when the last entry in flight was applied, with the number of commands that
// wait.
func (b *batchDelay) applied(now time.Duration, waiting int) {
	b.idle = now
	b.group = waiting + b.sizes[(b.entries+len(b.sizes)-1)%len(b.sizes)]
}

// answered is called when callers get results that have waited for this node's disk. They could not
// send their next commands earlier, so the delay counts from now.
func (b *batchDelay) answered(now time.Duration) { b.idle = now }

// proposed is called for each entry, with the number of its commands.
func (b *batchDelay) proposed(commands int) {
	switch {
	case !b.awaitsGroup():
		b.skips = max(0, b.skips-1)
	case commands >= b.group:
		b.misses = 0
	default:
		b.skips = 1<<b.misses - 1
		b.misses = min(b.misses+1, maxMisses)
	}
	b.group = 0

	b.sizes[b.entries%len(b.sizes)] = commands
	b.entries++
}

// countCommands returns the number of commands in a valid encoded batch.
func countCommands(batch []byte) (n int) {
	for len(batch) > 0 {
		field, _, size := protowire.ConsumeField(batch)
		if size < 0 {
			return n
		}
		if field == 3 {
			n++
		}
		batch = batch[size:]
	}
	return n
}

package consensus

import (
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

const (
	// maxBatchDelay is about the time that a result takes to a node nearby, and its next command back.
	maxBatchDelay = 200 * time.Microsecond
	// maxExpected is the largest number of commands that a leader waits for. With more of them, some are in flight while
	// others are prepared.
	maxExpected = 8
)

// batchDelay makes a leader with nothing in flight wait up to maxBatchDelay for as many commands as one of the last entries
// had. Clients whose commands were in one entry tend to send the next ones at the same time; without the delay the first
// command gets an entry of its own.
//
// It makes handovers of a contended lock a third faster, and changes nothing for commands that come one at a time.
type batchDelay struct {
	sizes   [3]int // commands in the last entries
	entries int
	idle    time.Duration // when the last entry in flight was applied
}

// remaining returns how much longer to wait, given the number of commands that can be proposed now.
func (b *batchDelay) remaining(now time.Duration, commands int) time.Duration {
	expected := slices.Max(b.sizes[:])
	if commands >= expected || expected > maxExpected {
		return 0
	}
	return max(0, maxBatchDelay-(now-b.idle))
}

// proposed is called for each entry, with the number of its commands.
func (b *batchDelay) proposed(commands int) {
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

package runtime

import (
	"internal/strconv"
	_ "unsafe" // for go:linkname
)

// seeded schedules the goroutines of one synctest bubble. It has no lock, so it needs GOMAXPROCS=1.
//
// One goroutine has the turn until it blocks, yields or ends. Preemption, the garbage collector and
// system calls delay it, but let no other goroutine of the bubble run.
var seeded struct {
	state uint64 // of the random numbers
	trace uint64 // a hash of the turns so far
	turn  guintptr

	// The first count goroutines of ready wait for a turn. The scheduler cannot allocate.
	ready [1 << 17]guintptr
	count uint64
}

// seededBegin starts the bubble of root with the seed in $REPEAT_SEED.
func seededBegin(root *g) {
	seed, err := strconv.ParseUint(gogetenv("REPEAT_SEED"), 10, 64)
	if err != nil || gomaxprocs != 1 || root.bubble.id != 1 {
		fatal("a seeded process needs REPEAT_SEED, GOMAXPROCS=1 and a single bubble")
	}
	seeded.state = seed
	seededRun(root)
}

// seededEnd prints the last line of the history.
func seededEnd() { println("end of schedule", hex(seeded.trace)) }

// seededMix is the output function of SplitMix64.
func seededMix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// seededRand returns the next random number.
//
//go:linkname seededRand
func seededRand() uint64 {
	seeded.state += 0x9e3779b97f4a7c15
	return seededMix(seeded.state)
}

// seededQueue reports whether a goroutine that can run must wait for a turn, and then queues it.
func seededQueue(gp *g) bool {
	if gp.bubble == nil || gp == seeded.turn.ptr() {
		return false
	}
	seeded.ready[seeded.count].set(gp)
	seeded.count++
	return true
}

// seededNext returns the goroutine for the next turn, nil if the turn is taken or none waits.
func seededNext() *g {
	if seeded.turn != 0 || seeded.count == 0 {
		return nil
	}

	chosen := &seeded.ready[seededRand()%seeded.count]
	gp := chosen.ptr()
	seeded.count--
	*chosen = seeded.ready[seeded.count]

	seeded.trace = seededMix(seeded.trace^seeded.state) + seededMix(uint64(gp.bubble.now)) + seeded.count
	return gp
}

// seededRun gives the turn to a goroutine that is about to run.
func seededRun(gp *g) {
	if gp.bubble != nil {
		seeded.turn.set(gp)
	}
}

// seededYield ends the turn of gp. A goroutine leaves its bubble while it works for the garbage
// collector, and so keeps its turn.
func seededYield(gp *g) {
	if gp.bubble != nil {
		seeded.turn = 0
	}
}

// seededPark ends the turn of gp unless it waits for the runtime.
func seededPark(gp *g) {
	switch reason := gp.waitreason; {
	case reason == waitReasonIOWait && gp.bubble != nil:
		fatal("a seeded test waits for a real socket or pipe")
	case reason.isIdleInSynctest(), reason.isSyncWait(), reason.isChanWait():
		seededYield(gp)
	}
}

// seededLockOrder sorts the cases of a select by the addresses of their channels. Unlike Go's own
// sort it is stable: cases with the same channel keep the order of polling.
func seededLockOrder(cases []scase, polled, sorted []uint16) {
	for i, c := range polled {
		for ; i > 0 && cases[sorted[i-1]].c.sortkey() > cases[c].c.sortkey(); i-- {
			sorted[i] = sorted[i-1]
		}
		sorted[i] = c
	}
}

package proposal

import "testing"

// firstOverdue returns the tick at which calls become overdue if each is abandoned after the given
// ticks, and repeated after a pause. It returns 0 if they do not.
func firstOverdue(size int, timeout, pause uint64) uint64 {
	p := NewPending(1)
	p.proposer = 1

	var call *Call
	for tick := uint64(1); tick < 2000; tick++ {
		switch (tick - 1) % (timeout + pause) {
		case 0:
			if call != nil {
				p.Abandon(call)
			}
			call = p.Add(sized(size), Data, "")
			p.NextBatch(tick)
		case timeout:
			p.Abandon(call)
		}

		if p.Overdue(tick) > 0 {
			return tick
		}
	}
	return 0
}

func TestOverdue(t *testing.T) {
	for _, test := range []struct {
		name                 string
		size                 int
		timeout, pause, want uint64
	}{
		{"one call", 10, 5000, 0, overdueTicks + 2},
		{"a large call", 64 << 10, 5000, 0, overdueTicks + minRetryTicks + 2},
		{"calls that are repeated", 10, 10, 10, overdueTicks + 2},
		{"rare calls", 10, 10, 2 * overdueTicks, 0},
	} {
		if got := firstOverdue(test.size, test.timeout, test.pause); got != test.want {
			t.Errorf("%s: overdue at tick %d, want %d", test.name, got, test.want)
		}
	}
}

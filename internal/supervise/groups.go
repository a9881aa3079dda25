package supervise

import (
	"syscall"
	"time"
)

const (
	// endTimeout is how long jobs have between SIGTERM and SIGKILL while the deadline of the
	// session is far.
	endTimeout = 10 * time.Second
	// killTimeout is how long the system may take to remove killed processes.
	killTimeout = 2 * time.Second
	// endPoll is the interval between checks whether all jobs have ended.
	endPoll = 10 * time.Millisecond
)

// someLeft is the warning for processes that have survived SIGKILL.
const someLeft = "kith: some processes cannot be killed and may still be running"

// killTime returns when to kill jobs that were asked to end at the time began. It leaves half of
// the grace period to the stop script.
func killTime(began, deadline, grace time.Duration) time.Duration {
	return min(began+endTimeout, deadline+grace/2)
}

// endGroups asks process groups to end, and kills them at the time that killAt returns. It calls
// wait between checks, and reports whether all groups have ended.
func endGroups(alive func() []int, clock, killAt func() time.Duration, wait func()) bool {
	return signalGroups(alive, clock, killAt, wait, true)
}

// signalGroups is endGroups, and sends SIGHUP before SIGKILL only if hangUp is set.
func signalGroups(alive func() []int, clock, killAt func() time.Duration, wait func(), hangUp bool) bool {
	send := func(sig syscall.Signal) {
		for _, group := range alive() {
			signalGroup(group, sig)
		}
	}

	began := clock()
	send(syscall.SIGTERM)

	var killed time.Duration
	for len(alive()) > 0 {
		switch now, end := clock(), killAt(); {
		case killed != 0:
			if now > killed+killTimeout {
				return false
			}
		case now >= end:
			send(syscall.SIGKILL)
			killed = now
		case hangUp && now >= end-(end-began)/4: // interactive shells ignore SIGTERM
			send(syscall.SIGHUP)
			hangUp = false
		}

		wait()
	}
	return true
}

package supervise

import (
	"syscall"
	"time"
)

const (
	// endTimeout is how long jobs have between SIGTERM and SIGKILL unless the deadline of the
	// session comes sooner.
	endTimeout = 10 * time.Second
	// killTimeout is how long the system may take to remove killed processes.
	killTimeout = 2 * time.Second
	// endPoll is the interval between checks whether all jobs have ended.
	endPoll = 10 * time.Millisecond
	// searchInterval is the interval between searches for descendants while their jobs are ending.
	searchInterval = 100 * time.Millisecond
)

// someLeft is the warning for processes that have survived SIGKILL.
const someLeft = "kith: some processes cannot be killed and may still be running"

// killTime returns when to kill jobs that were asked to end at the time began. It leaves half of
// the grace period to the stop script.
func killTime(began, deadline, grace time.Duration) time.Duration {
	return min(began+endTimeout, deadline+grace/2)
}

// termination ends the process groups of jobs, and their descendants.
type termination struct {
	alive       func() []int // the groups that have processes
	descendants descendants  // zero after a normal exit

	clock, killAt func() time.Duration
	wait          func() // between checks
	hangUp        bool   // SIGHUP precedes SIGKILL: interactive shells ignore SIGTERM

	searched time.Duration // when descendants were last searched
}

// run asks the processes to end, and kills them at the time that killAt returns. It reports whether
// all have ended.
func (t *termination) run() bool {
	began := t.clock()
	t.signalJobs(syscall.SIGTERM)

	var killed time.Duration
	for t.anyLeft() {
		switch now, end := t.clock(), t.killAt(); {
		case killed != 0:
			if now > killed+killTimeout {
				return false
			}
			t.descendants.signal(syscall.SIGKILL) // descendants that were started at the last moment
		case now >= end:
			t.signalAll(syscall.SIGKILL)
			killed = now
		case t.hangUp && now >= end-(end-began)/4:
			t.signalAll(syscall.SIGHUP)
			t.hangUp = false
		default:
			t.descendants.askOrphans()
		}

		t.wait()
	}
	return true
}

func (t *termination) signalJobs(sig syscall.Signal) {
	jobs := t.alive()
	t.descendants.search(jobs) // while their parents run
	for _, group := range jobs {
		signalGroup(group, sig)
	}
}

func (t *termination) signalAll(sig syscall.Signal) {
	t.signalJobs(sig)
	t.descendants.signal(sig)
}

// anyLeft reports whether a job or a descendant runs.
func (t *termination) anyLeft() bool {
	jobs := t.alive()
	if len(jobs) == 0 || len(t.descendants.groups) > 0 && t.clock() >= t.searched+searchInterval {
		t.descendants.search(jobs)
		t.searched = t.clock()
	}
	return len(jobs)+len(t.descendants.groups) > 0
}

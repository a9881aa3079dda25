package memnet

import (
	"context"
	"time"
)

// SetSchedulingDelay delays the program, as if it kept all processors busy. A Read, ReadFrom,
// Write, Accept or Dial that blocks resumes after its event plus the delay, even if the socket's
// deadline passes meanwhile. Calls that need not block, timeouts, Close and the simulated kernel
// are not delayed.
//
// The delay lasts through Kill and [Network.Heal]. A delay of 0 removes it, even for the calls in
// progress.
func (h *Host) SetSchedulingDelay(delay time.Duration) { h.runQueue.SetDelay(delay) }

// resumeLateLocked is called after a wait on w. If the awaited event has happened and the host has
// a scheduling delay, it waits for that delay and returns true.
func (h *Host) resumeLateLocked(w *waiter, happened bool) bool {
	if !happened || h.paused || h.runQueue.Delay() == 0 {
		return false
	}
	h.awaitProcessorLocked(w.untilClosed())
	return true
}

// awaitProcessorLocked releases the network's mutex for one scheduling delay, or until ctx ends.
func (h *Host) awaitProcessorLocked(ctx context.Context) {
	if h.runQueue.Delay() > 0 {
		h.net.mu.Unlock()
		defer h.net.mu.Lock()
		h.runQueue.Wait(ctx)
	}
}

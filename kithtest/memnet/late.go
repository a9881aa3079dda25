package memnet

import (
	"context"
	"time"
)

// SetSchedulingDelay makes the program late, as if it kept all processors busy. A Read, ReadFrom,
// Write, Accept or Dial that blocks continues one delay after its event, also if the socket's
// deadline passes meanwhile. Calls that need not block, time-outs, Close and the kernel stay punctual.
//
// It lasts through Kill and [Network.Heal]. A delay of 0 ends it, also for the calls in progress.
func (h *Host) SetSchedulingDelay(delay time.Duration) { h.runQueue.SetDelay(delay) }

// resumeLateLocked is for a call that has waited at w. If its event has happened and the program is
// late, it waits for a processor and returns true.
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

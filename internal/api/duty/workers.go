package duty

import (
	"context"
	"fmt"
)

// DelayStop calls begin when the node begins to leave, and makes Leave wait for release as it waits
// for handlers. begin must not block.
func (h *Host) DelayStop(begin func()) (release func()) {
	h.leaders.Add(1)
	forget := h.AtStop(begin)
	return func() {
		forget()
		h.leaders.Add(-1)
	}
}

// ExpectStop reports work that is still running long after ctx has ended. The work is named as in
// `a job of queue "mail"`. Call stopped once, when the work has returned.
func (h *Host) ExpectStop(ctx context.Context, kind, name string) (stopped func()) {
	tracked := make(chan func(), 1)
	forget := context.AfterFunc(ctx, func() {
		tracked <- h.Stragglers.Add(fmt.Sprintf("%s %q", kind, name), context.Cause(ctx))
	})
	return func() {
		if !forget() {
			(<-tracked)()
		}
	}
}

// NoteCrash records that this node has detected the crash of another one (S12).
func (h *Host) NoteCrash(node string, incarnation uint64) { h.crashes.Store(node, incarnation) }

// HasCrashed reports whether the last crash of a node that NoteCrash has recorded was that of this
// incarnation.
func (h *Host) HasCrashed(node string, incarnation uint64) bool {
	last, _ := h.crashes.Load(node)
	return last == incarnation
}

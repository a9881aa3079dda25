package replica

import (
	"errors"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/kithtype"
)

var errNotRemoved = errors.New("replica: the node stays in the cluster, but the functions of Accept have stopped for its removal; restart the program")

// followRemoval treats a removal of the node as the first steps of a stop: after the linger it stops
// the functions of Accept, and the removal waits for them. They cannot start again, so the replica
// fails if the node stays after all. followRemoval blocks until the stop begins.
func (r *Replica) followRemoval() {
	var lingered <-chan time.Time // nil unless the node is leaving
	for {
		drain, changed := r.host.Drain.Status()
		switch {
		case drain.Leaves() && lingered == nil:
			lingered = time.After(r.linger(r.host.Probed.Load()))
		case !drain.Leaves() && lingered != nil:
			lingered = nil
			r.lingered.Store(false)
			if r.consuming.Err() != nil && !r.isStopping() {
				r.fail(errNotRemoved)
			}
		}

		select {
		case <-changed:
		case <-lingered:
			if r.lingered.Store(true); len(r.work.acceptors) > 0 {
				r.endConsuming()
			}
		case <-r.stopping.Done():
			return
		}
	}
}

// workBeforeRemoval names what a removal of the node waits for.
func (r *Replica) workBeforeRemoval(d kithtype.Drain) (names []string) {
	if !d.Leaves() {
		return nil
	}

	if !r.lingered.Load() && r.linger(r.host.Probed.Load()) > 0 {
		names = append(names, "the linger for load balancers")
	}
	for _, f := range r.work.acceptors {
		if !wakeup.IsClosed(f.done) {
			names = append(names, f.name)
		}
	}
	return names
}

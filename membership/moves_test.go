package membership

import (
	"testing"
	"testing/synctest"
	"time"
)

// A node misses the packets that announce a move, and the former address keeps answering.
func TestMissedMoveIsRepaired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		f.timing.ProbeInterval = time.Hour // no probe declares a death
		nodes := f.start(listOf(3), numbered("peer", 3)...)
		f.awaitAgreement()
		watcher, mover, to := nodes[0], nodes[1], fleetAddr(99)

		f.mu.Lock()
		f.nodes[to] = mover
		f.mu.Unlock()
		watcher.deaf.Store(true)
		mover.moved.Store(&to)
		if err := mover.Move(); err != nil {
			t.Fatal(err)
		}

		time.Sleep(4 * minSyncInterval)
		if m, _ := watcher.Member("peer-1"); m.Addr != to || m.Status != StatusAlive {
			t.Errorf("the watcher has %+v, want it alive at %v", m, to)
		}
	})
}

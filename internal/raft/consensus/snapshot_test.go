package consensus

import (
	"testing"

	"github.com/kith-go/kith/kithtest/memdisk"
)

// The log of a small state is short.
func TestSnapshotThreshold(t *testing.T) {
	r := startMember(t, memdisk.New())
	inLoop(t, r, func() {
		r.cfg.SnapshotBytes = 64 << 20
		if due := r.snapshotThreshold(); due != minSnapshotBytes {
			t.Errorf("an empty state: after %d bytes", due)
		}
		r.cfg.SnapshotBytes = 1 << 10
		if due := r.snapshotThreshold(); due != 1<<10 {
			t.Errorf("configured to be 1 KiB: after %d bytes", due)
		}
	})
}

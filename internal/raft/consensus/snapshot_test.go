package consensus

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/raft/state/statepb"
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

// Without a directory there is no snapshot to postpone, so the log is short from the start.
func TestLogInMemoryIsShortAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		r, err := Start(Config{
			Cluster: clusterOf(1), Self: 1, Incarnation: 1, Dial: dialFails, Notifier: new(Notifier),
			Clock: func() time.Duration { return time.Since(began) }, Log: slog.New(slog.DiscardHandler),
			SessionTTL: 5 * time.Second, SessionGrace: time.Second,
		})
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()

		set := &statepb.Txn{Then: []*statepb.Op{{Kind: statepb.Op_SET, Key: "k", Value: make([]byte, memoryLogBytes/4)}}}
		for range 20 {
			if _, err := r.Propose(t.Context(), &statepb.Command{Op: &statepb.Command_Txn{Txn: set}}); err != nil {
				t.Fatal(err)
			}
		}

		m := r.role.(*member)
		inLoop(t, m, func() {
			if kept := m.store.LastIndex() + 1 - m.store.FirstIndex(); kept > 4 {
				t.Errorf("%d entries are in memory after %v", kept, time.Since(began))
			}
		})
	})
}

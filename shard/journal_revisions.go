package shard

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/state"
)

const (
	// A worker of a set with journals samples the cluster's revision: every busySample while the
	// revision changes, and otherwise every idleSample. It polls, because a subscription would make
	// the leader feed each event to observers at once.
	busySample, idleSample = 250 * time.Millisecond, 2 * time.Second
	// maxSamples is enough samples to cover the time during which Do retries.
	maxSamples = int(journal.RetryTime / busySample)
)

// revisionTimes has the times at which this node has seen recent revisions. The zero value is ready.
// It is safe for concurrent use.
type revisionTimes struct {
	mu      sync.Mutex
	samples []revisionTime // oldest first
}

type revisionTime struct {
	revision uint64
	at       time.Time
}

// add notes the current revision, and reports whether it is new.
func (r *revisionTimes) add(revision uint64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()

	if n := len(r.samples); n > 0 && r.samples[n-1].revision >= revision {
		return false
	}
	r.samples = append(r.samples[max(len(r.samples)-maxSamples, 0):], revisionTime{revision, time.Now()})
	return true
}

// seen returns the time of the first sample at or after the given revision, or the current time if
// there is no such sample. This node must already have the revision.
func (r *revisionTimes) seen(revision uint64) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()

	i, _ := slices.BinarySearchFunc(r.samples, revision, func(s revisionTime, want uint64) int { return cmp.Compare(s.revision, want) })
	if i == len(r.samples) {
		return time.Now()
	}
	return r.samples[i].at
}

// sampleRevisions fills w.revisions until the worker is told to stop.
func (w *worker) sampleRevisions() {
	prefix := journal.SetPrefix(w.set.name)
	for pause := busySample; wakeup.Sleep(w.ctx, pause); {
		pause = idleSample
		_ = w.replica.View(func(m *state.Machine) {
			if m.HasKeys(prefix) && w.revisions.add(m.Revision()) {
				pause = busySample
			}
		})
	}
}

// standstill returns how long a shard's journal has been unchanged. Call it when this worker has
// just acquired the shard.
func (w *worker) standstill(index int) (s journal.Standstill) {
	_ = w.replica.View(func(m *state.Machine) {
		s = journal.FindStandstill(m, w.set.name, w.set.count, index, w.revisions.seen)
	})
	return s
}

package doctor

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/node/health"
	"github.com/kith-go/kith/internal/raft/consensus/store"
	"github.com/kith-go/kith/kithtype"
)

const (
	// minRecovery is how long a disk must have no slow fsync to count as recovered.
	minRecovery = 20 * time.Second
	// After a disk has relapsed minRelapses times, it counts as recovered only once it has stayed
	// fast relapseFactor times as long as it did before, up to maxRecovery.
	minRelapses   = 2
	relapseFactor = 3
	maxRecovery   = time.Hour
	// syncProbePause is how long a slow disk may be idle before it is probed.
	syncProbePause = 5 * time.Second
)

// syncWatch finds out whether a slow disk has recovered. The quantiles in the status cannot show
// that: they change only with further writes. The zero value is ready. It is safe for concurrent use.
type syncWatch struct {
	probe Guard[time.Duration]

	mu             sync.Mutex // guards the fields below
	syncs, slow    uint64     // the counters of the log in the latest round
	slowAt, fastAt time.Time  // times of the latest slow and fast fsync, including probes
	probing        bool
	relapses       []relapse // the relapses that the quantiles still include
}

// relapse is a slow fsync on a disk that has been fast for minRecovery or longer.
type relapse struct {
	pause time.Duration // since the previous slow fsync
	syncs uint64        // the number of fsyncs until then
}

// update adds a round, with the numbers of all fsyncs and of the slow ones so far.
func (w *syncWatch) update(now time.Time, syncs, slow uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()

	wrote, wasSlow := syncs != w.syncs, slow != w.slow
	w.syncs, w.slow = syncs, slow
	w.relapses = slices.DeleteFunc(w.relapses, func(r relapse) bool { return syncs-r.syncs > syncWindow })
	if wrote {
		w.addLocked(now, wasSlow)
	}
}

func (w *syncWatch) addLocked(now time.Time, slow bool) {
	if !slow {
		w.fastAt = now
		return
	}

	switch pause := now.Sub(w.slowAt); {
	case pause > maxRecovery:
		w.relapses = nil
	case pause >= minRecovery && w.fastAt.After(w.slowAt):
		const kept = 4 * minRelapses
		w.relapses = append(w.relapses[max(0, len(w.relapses)+1-kept):], relapse{pause, w.syncs})
	}
	w.slowAt = now
}

// recovered reports whether the disk has been fast for long enough. slow is the current number of
// slow fsyncs.
func (w *syncWatch) recovered(slow uint64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slow == w.slow && w.recoveredLocked()
}

func (w *syncWatch) recoveredLocked() bool {
	need := minRecovery
	if len(w.relapses) >= minRelapses {
		for _, r := range w.relapses {
			need = max(need, relapseFactor*r.pause)
		}
	}
	return w.fastAt.Sub(w.slowAt) >= min(need, maxRecovery)
}

// beginProbe reports whether a slow disk needs a probe. If so, the caller must call endProbe.
func (w *syncWatch) beginProbe(now time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()

	idle := min(now.Sub(w.slowAt), now.Sub(w.fastAt))
	if w.probing || idle < syncProbePause || w.recoveredLocked() {
		return false
	}
	w.probing = true
	return true
}

func (w *syncWatch) endProbe(now time.Time, slow bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.probing = false
	w.addLocked(now, slow)
}

// diskFacts returns a checkup with the facts about fsyncs.
func (m *Monitor) diskFacts(raft *kithtype.ConsensusStatus) kithtype.Checkup {
	c := kithtype.Checkup{Consensus: raft, SyncP99: m.delay.diskTime(raft.SyncP99, m.Late.Delay()), DiskFree: -1}
	c.DiskRecovered = health.HasSlowSyncs(&c) && m.syncs.recovered(raft.SlowSyncs)
	return c
}

// watchSyncs makes one round. It does not block: a probe runs in probes, until ctx ends at most.
func (m *Monitor) watchSyncs(ctx context.Context, raft *kithtype.ConsensusStatus, probes *sync.WaitGroup) {
	w := &m.syncs
	w.update(time.Now(), raft.Syncs, raft.SlowSyncs)
	if !health.HasSlowSyncs(new(m.diskFacts(raft))) || !w.beginProbe(time.Now()) {
		return
	}

	probes.Go(func() {
		took, err := w.probe.Do(ctx, func() (time.Duration, error) { return store.ProbeSync(m.Host.FS, m.Dir) })
		w.endProbe(time.Now(), err != nil || took > store.SlowSync+syncHops*m.Late.Delay())
	})
}

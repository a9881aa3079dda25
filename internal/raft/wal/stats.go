package wal

import (
	"slices"
	"sync"
	"time"
)

// SlowSync is the time above which [Stats] counts a sync as slow.
const SlowSync = 100 * time.Millisecond

// Stats describes a log at one moment.
type Stats struct {
	First, Last uint64        // indexes of the entries held; First is Last+1 when there are none
	Segments    int           // files that hold parts of the log
	DiskBytes   int64         // of these files, plus prepared and spare segments
	SyncP50     time.Duration // of the last 1024 syncs; 0 before the first
	SyncP99     time.Duration
	Syncs       uint64        // since the log was opened
	SyncTime    time.Duration // the total time of these syncs
	SlowSyncs   uint64        // those that took more than SlowSync
}

// statsKeeper keeps a copy of the log's statistics, so that [Log.Stats] does not wait for the disk.
type statsKeeper struct {
	mu     sync.Mutex // guards the fields below
	latest Stats      // without the statistics of syncs
	recent [1024]time.Duration
	syncs  int
	slow   uint64
	total  time.Duration // of all syncs
}

func (k *statsKeeper) addSync(took time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.recent[k.syncs%len(k.recent)] = took
	k.syncs++
	k.total += took
	if took > SlowSync {
		k.slow++
	}
}

func (k *statsKeeper) set(s Stats) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.latest = s
}

func (k *statsKeeper) get() Stats {
	k.mu.Lock()
	s, recent, n := k.latest, k.recent, min(k.syncs, len(k.recent))
	s.Syncs, s.SyncTime, s.SlowSyncs = uint64(k.syncs), k.total, k.slow
	k.mu.Unlock()
	if n > 0 {
		slices.Sort(recent[:n])
		s.SyncP50, s.SyncP99 = recent[n/2], recent[n*99/100]
	}
	return s
}

// updateStats runs at the end of each call.
func (l *Log) updateStats() {
	s := Stats{First: l.base.index + 1, Last: l.last, Segments: len(l.segments)}
	for _, segments := range [...][]*segment{l.segments, l.ready, l.spares} {
		for _, seg := range segments {
			s.DiskBytes += seg.bytes()
		}
	}
	l.stats.set(s)
}

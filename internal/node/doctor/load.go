package doctor

import (
	"math/bits"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/api/usage"
	"github.com/kith-go/kith/internal/node/host"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/transport"
)

// loadRounds is how many rounds of [Monitor.Run] a kithtype.Load covers.
const loadRounds = int(usage.Period / watchPause)

// loadWatch turns the counters of a node into its recent load. Only its atomic fields are safe for
// concurrent use.
type loadWatch struct {
	latest  atomic.Pointer[kithtype.Load]  // nil before the first round
	backlog atomic.Pointer[kithtype.Usage] // of the last round in which calls waited
	rounds  int
	samples []loadSample // the oldest first
	queues  [5]queueWatch
}

// loadSample has the time that the processors and the disk have been busy since the start.
type loadSample struct {
	at               time.Time
	processors, disk time.Duration
}

// queueWatch remembers in which rounds a queue was long.
type queueWatch struct {
	long    uint // a bit for each round
	refused uint64
}

// update adds a round, and reports whether the queue was long, or refused work, in most of the
// recent rounds.
func (q *queueWatch) update(long bool, refused uint64) bool {
	q.long = q.long << 1 & (1<<loadRounds - 1)
	if long || refused > q.refused {
		q.long |= 1
	}
	q.refused = refused
	return bits.OnesCount(q.long) > loadRounds/2
}

// watchLoad makes one round.
func (m *Monitor) watchLoad(raft *kithtype.ConsensusStatus) {
	w, meter := &m.load, m.Raft.Meter()
	if w.rounds++; w.rounds%loadRounds == 0 {
		meter.Rotate()
	}

	now := loadSample{at: time.Now(), disk: raft.SyncTime}
	if !m.Host.Simulated {
		now.processors = host.ProcessorTime()
	}
	w.samples = append(w.samples[max(0, len(w.samples)-loadRounds):], now)

	var load kithtype.Load
	if first := w.samples[0]; now.at.After(first.at) {
		elapsed := float64(now.at.Sub(first.at))
		load.Processors = float64(now.processors-first.processors) / elapsed / float64(runtime.GOMAXPROCS(0))
		load.Disk = max(0, float64(now.disk-first.disk)/elapsed) // a node that rejoins counts anew
	}

	for i, q := range [len(w.queues)]struct {
		name    string
		long    bool
		refused uint64
	}{
		{usage.QueueWrites, false, raft.Queue.Refused}, // raft.Overloaded says whether it is long
		{usage.QueueUploads, meter.Uploads.Waiting.Load() > 0, meter.Uploads.Refused.Load()},
		{usage.QueueListings, meter.Listings.Waiting.Load() > 1, meter.Listings.Refused.Load()}, // a single listing may only be waiting for its own pause
		{usage.QueueRequests, false, meter.Requests.Refused.Load()},
		{usage.QueueCalls, w.noteBacklog(m.Messages.Stats().Subjects), 0},
	} {
		if w.queues[i].update(q.long, q.refused) {
			load.Queues = append(load.Queues, q.name)
		}
	}
	w.latest.Store(&load)
}

// noteBacklog records the handlers for which more calls wait than run, and reports whether there are any.
func (w *loadWatch) noteBacklog(subjects []transport.SubjectStats) bool {
	var found kithtype.Usage
	for _, s := range subjects {
		if s.Waiting > s.Running {
			found.Handlers = append(found.Handlers, kithtype.Consumer{Name: s.Subject, Calls: int64(s.Waiting)})
		}
	}
	if found.Handlers != nil {
		w.backlog.Store(&found)
	}
	return found.Handlers != nil
}

// heaviestUsers returns the users of this node, whose name is self.
func (m *Monitor) heaviestUsers(self string, load kithtype.Load) kithtype.Usage {
	users := m.Raft.Meter().Usage(self)
	if !slices.Contains(load.Queues, usage.QueueCalls) {
		return users
	}
	return usage.Sum([]kithtype.Usage{users, *m.load.backlog.Load()})
}

// get returns the latest load, without names.
func (w *loadWatch) get() (load kithtype.Load) {
	if latest := w.latest.Load(); latest != nil {
		load = *latest
		load.Queues = slices.Clone(load.Queues)
	}
	return load
}

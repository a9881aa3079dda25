package transport

import (
	"iter"
	"math/bits"
	"sync/atomic"
	"time"
)

// Stats holds counters since the messenger started.
type Stats struct {
	Peers    []PeerStats    // by name: the listed peers, and the 64 unlisted peers that were listed or looked up last
	Subjects []SubjectStats // every subject that has a handler, by name
	// Refused counts packets that were malformed or not allowed.
	Refused uint64
	// Dropped counts one-way messages without a handler, and answers that could not be sent
	// because the caller does not read.
	Dropped uint64
}

// PeerStats describes the traffic with one peer.
type PeerStats struct {
	PeerStatus
	// InFlight is the number of requests that wait for replies from the peer.
	InFlight int
	// Requests counts the requests that had a reply, and Latency measures them from call to reply.
	// Failed counts the requests that ended with an error.
	Requests, Failed uint64
	Latency          Latency
	// Packets and bytes as passed to and from the engine.
	PacketsOut, BytesOut, PacketsIn, BytesIn uint64
}

// SubjectStats describes the calls of one handler.
type SubjectStats struct {
	// Subject is the subject of the handler.
	Subject string `json:"subject"`
	// Stream reports whether the handler serves streams.
	Stream bool `json:"stream,omitempty"`
	// Priority is the priority given to Handle; see Messenger.Call.
	Priority int `json:"priority"`
	// Running is the number of calls in progress, and Waiting the number of queued calls.
	Running int `json:"running"`
	Waiting int `json:"waiting"`
	// Handled counts calls that ran, and Failed the calls that returned an error or
	// panicked. Refused counts calls that never ran.
	Handled uint64 `json:"handled"`
	Failed  uint64 `json:"failed"`
	Refused uint64 `json:"refused"`
	// Latency measures how long calls ran.
	Latency Latency `json:"latency"`
}

// Latency summarizes durations. P50 and P99 are at most 25 % too high; Max and Total, the sum, are exact.
type Latency struct {
	P50   time.Duration `json:"p50_ns"`
	P99   time.Duration `json:"p99_ns"`
	Max   time.Duration `json:"max_ns"`
	Total time.Duration `json:"total_ns"`

	below [12]uint64 // see Below
}

// Below yields pairs of a bound and the number of durations below that bound. The bounds run from
// 16 µs to 69 s, and grow by a factor of four. Use Below for histograms of this node's own statistics.
// The statistics from other nodes do not have these counts.
func (l Latency) Below() iter.Seq2[time.Duration, uint64] {
	return func(yield func(time.Duration, uint64) bool) {
		for i, n := range l.below {
			if !yield(bound(i), n) {
				return
			}
		}
	}
}

// bound returns the upper bound of Latency.below[i]. It is also the start of a histogram bucket.
func bound(i int) time.Duration { return 1 << (14 + 2*i) }

// Stats returns the counters. Its cost grows with the number of handlers.
func (m *Messenger) Stats() Stats {
	s := Stats{Refused: m.rejected.Load(), Dropped: m.dropped.Load()}
	for _, p := range m.allPeers() {
		out := PeerStats{
			PeerStatus: p.Status(), Failed: p.stats.failed.Load(),
			PacketsOut: p.stats.out.packets.Load(), BytesOut: p.stats.out.bytes.Load(),
			PacketsIn: p.stats.in.packets.Load(), BytesIn: p.stats.in.bytes.Load(),
		}
		out.Requests, out.Latency = p.stats.latency.summary()
		if c := p.conn.Load(); c != nil {
			out.InFlight = c.pending.len()
		}
		s.Peers = append(s.Peers, out)
	}
	for _, v := range m.services.all() {
		s.Subjects = append(s.Subjects, v.summary())
	}
	return s
}

type peerCounters struct {
	in, out traffic
	failed  atomic.Uint64
	latency histogram
}

type traffic struct{ packets, bytes atomic.Uint64 }

func (t *traffic) add(bytes int) {
	t.packets.Add(1)
	t.bytes.Add(uint64(bytes))
}

// histogram counts durations from a microsecond to half an hour in four buckets per power of two.
// Its buckets are allocated with the first duration, since most subjects are idle.
type histogram struct {
	counts atomic.Pointer[[buckets]atomic.Uint64]
	max    atomic.Int64
	total  atomic.Int64
}

const (
	firstPower = 10 // the first bucket begins at 2^10 ns
	buckets    = 31 * 4
)

func bucket(d time.Duration) int {
	ns := uint64(max(d, 1<<firstPower))
	power := bits.Len64(ns) - 1
	return min((power-firstPower)*4+int(ns>>(power-2)&3), buckets-1)
}

// upperBound returns the end of a bucket.
func upperBound(bucket int) time.Duration {
	power, quarter := bucket/4+firstPower, bucket%4
	return time.Duration(5+quarter) << (power - 2)
}

func (h *histogram) add(d time.Duration) {
	b := h.counts.Load()
	if b == nil {
		h.counts.CompareAndSwap(nil, new([buckets]atomic.Uint64))
		b = h.counts.Load()
	}
	b[bucket(d)].Add(1)
	h.total.Add(int64(d))
	for most := h.max.Load(); int64(d) > most && !h.max.CompareAndSwap(most, int64(d)); {
		most = h.max.Load()
	}
}

func (h *histogram) summary() (count uint64, l Latency) {
	b := h.counts.Load()
	if b == nil {
		return 0, l
	}
	var counts [buckets]uint64
	for i := range b {
		counts[i] = b[i].Load()
		count += counts[i]
	}
	for i := range l.below {
		for _, n := range counts[:bucket(bound(i))] {
			l.below[i] += n
		}
	}
	l.Max, l.Total = time.Duration(h.max.Load()), time.Duration(h.total.Load())
	quantile := func(percent uint64) time.Duration {
		i, seen := 0, counts[0]
		for 100*seen < percent*count {
			i++
			seen += counts[i]
		}
		return min(upperBound(i), l.Max)
	}
	l.P50, l.P99 = quantile(50), quantile(99)
	return count, l
}

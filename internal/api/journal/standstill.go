package journal

import (
	"bytes"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/raft/state"
)

// Standstill is a period before a takeover in which a journal has certainly stored no request. The
// journal's clock does not advance in that period, so the period must not count towards the age of
// a retry either. The zero value means no standstill.
type Standstill struct{ from, to time.Time }

// FindStandstill returns the standstill of a journal whose new owner is about to open it. seen
// returns a time at which a revision was already committed.
func FindStandstill(m *state.Machine, set string, count, index int, seen func(revision uint64) time.Time) Standstill {
	var revision uint64
	var before, last state.Item
	k := string(keysOf(set, count, index))
	for item := range m.Range(k, "") {
		if revision = max(revision, item.Revision); strings.Contains(item.Key[len(k):], "/events/") {
			before, last = last, item
		}
	}
	s := Standstill{from: seen(revision), to: time.Now()}

	// If the Raft leader failed together with the owner, the last record was committed only later,
	// by the next leader. So estimate when that record was written.
	if earlier, later := timeOf(before.Value), timeOf(last.Value); earlier != 0 && later >= earlier {
		if written := seen(before.Revision).Add(time.Duration(later-earlier) * time.Millisecond); written.Before(s.from) {
			s.from = written
		}
	}
	return s
}

// timeOf returns the time that the requests of a record share, 0 if it has none.
func timeOf(record []byte) int64 {
	for line := range bytes.Lines(record) {
		if l, _, _ := cutLabel(line); l.time != 0 {
			return l.time
		}
	}
	return 0
}

// Deduct returns r without the part of its age that lies within the standstill.
func (s Standstill) Deduct(r Request) Request {
	if !r.First.IsZero() && r.First.Before(s.to) && time.Since(r.First) <= maxAge {
		r.First = r.First.Add(min(s.to.Sub(s.from), s.to.Sub(r.First)))
	}
	return r
}

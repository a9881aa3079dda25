package autobackup

import (
	"cmp"
	"encoding/json"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kithtype"
)

// Key holds the record of the latest backup. It is also the name of the lock of the node that is
// making one.
const Key = "kith/backup"

// recordSize is the length to which a record is padded with spaces, in bytes.
const recordSize = 512

// record is the value of Key, as JSON.
type record struct {
	Time  time.Time `json:"time"`
	Node  string    `json:"node"`
	Path  string    `json:"path"`
	Bytes int64     `json:"bytes"`
	// Every lets nodes without scheduled backups notice that the nodes which make backups have
	// stopped.
	Every time.Duration `json:"every_ns"`
}

// monitor knows the latest backup of the cluster, and the last error of this node. It is safe for
// concurrent use.
type monitor struct {
	every time.Duration // 0 if this node makes no backups
	view  func(func(*state.Machine)) error
	now   func() time.Time

	mu       sync.Mutex // guards the fields below
	revision uint64     // of Key when it was last read, 0 if it was missing
	latest   record     // zero without one
	seen     time.Time  // when latest became known, by the monotonic clock
	err      error
	failures uint64
}

// refresh reads the record from this node's copy of the state.
func (m *monitor) refresh() {
	var item state.Item
	if m.view(func(s *state.Machine) { item, _ = s.Get(Key) }) != nil {
		return // there is no state yet
	}

	var r record
	if json.Unmarshal(item.Value, &r) != nil {
		r = record{} // the next backup replaces it
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	if item.Revision != m.revision {
		m.revision, m.latest, m.seen = item.Revision, r, time.Now()
	}
}

// taken records a backup of this node. It counts even if the cluster refuses its record.
func (m *monitor) taken(r record) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.latest, m.seen = r, time.Now()
}

// report records the result of this node's latest attempt.
func (m *monitor) report(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.err = err; err != nil {
		m.failures++
	}
}

// status returns nil if neither this node nor the record says that the cluster makes backups.
func (m *monitor) status() *kithtype.BackupStatus {
	m.refresh()
	now := m.now()

	m.mu.Lock()
	defer m.mu.Unlock()
	s := kithtype.BackupStatus{
		Every:    cmp.Or(m.every, m.latest.Every),
		Age:      time.Since(m.seen),
		Time:     m.latest.Time,
		Node:     m.latest.Node,
		Path:     m.latest.Path,
		Bytes:    m.latest.Bytes,
		Failures: m.failures,
	}
	if s.Every <= 0 {
		return nil
	}

	// A record from a clock that is ahead still ages from the moment it was seen.
	if !s.Time.IsZero() {
		s.Age = max(s.Age, now.Sub(s.Time))
	}
	if m.err != nil {
		s.Error = m.err.Error()
	}
	return &s
}

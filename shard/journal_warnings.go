package shard

import (
	"fmt"
	"maps"
	"slices"

	"github.com/kith-go/kith/internal/base/phrase"
)

// JournalWarnings returns one warning for each set on this node in which the last snapshot of a
// journal has failed. Such a journal keeps growing. JournalWarnings does not block. Applications
// find the warnings in kith.Checkup.
func (m *Manager) JournalWarnings() (warnings []string) {
	m.mu.Lock()
	servers := maps.Clone(m.servers)
	m.mu.Unlock()

	for _, name := range slices.Sorted(maps.Keys(servers)) {
		if t := servers[name].table.Load(); t != nil {
			if failed, first := t.failedSnapshots(); failed > 0 {
				warnings = append(warnings, fmt.Sprintf("%s of %q cannot be compacted; %v", phrase.Count(failed, "journal"), name, first))
			}
		}
	}
	return warnings
}

// failedSnapshots counts the shards whose last snapshot has failed, and returns the first error.
func (t table) failedSnapshots() (failed int, first error) {
	for i := range t {
		s := t[i].Load()
		if s == nil {
			continue
		}

		if err := s.journal.SnapshotErr(); err != nil {
			if failed++; first == nil {
				first = fmt.Errorf("the snapshot of shard %d has failed: %w", i, err)
			}
		}
	}
	return failed, first
}

package state

import (
	"fmt"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// Import changes the state as an entry with imp does, but keeps Index and Term. The machine retains
// the values in imp. After an error it is unchanged.
func (m *Machine) Import(imp *statepb.Import) error {
	if err := m.checkImport(imp); err != nil {
		return fmt.Errorf("state: %w", err)
	}
	m.applyImport(imp)
	return nil
}

// checkImport returns an error if imp would lead to a state that Restore refuses. Nil is valid.
func (m *Machine) checkImport(imp *statepb.Import) error {
	if imp == nil {
		return nil
	}
	if imp.Revision < m.revision || imp.Time < m.time {
		return fmt.Errorf("import of revision %d at time %d: the state has revision %d at time %d",
			imp.Revision, imp.Time, m.revision, m.time)
	}
	if _, err := withDefaults(imp.Limits); err != nil {
		return fmt.Errorf("import: %w", err)
	}

	for _, item := range imp.Items {
		ordered := 0 < item.Created && item.Created <= item.Revision && item.Revision <= imp.Revision
		if nameError(item.Key) != nil || item.Session != 0 || !ordered {
			return fmt.Errorf("import: key %q has an invalid name, session or revision", item.Key)
		}
	}

	used := make(map[uint64]bool, len(imp.Events))
	for _, e := range imp.Events {
		_, taken := m.eventsByRevision.Get(e.Revision)
		if nameError(e.Name) != nil || e.Revision == 0 || e.Revision > imp.Revision || taken || used[e.Revision] {
			return fmt.Errorf("import: event %q has an invalid name or revision", e.Name)
		}
		used[e.Revision] = true
	}
	return nil
}

// applyImport applies an import that has passed checkImport.
func (m *Machine) applyImport(imp *statepb.Import) {
	m.revision, m.time = imp.Revision, imp.Time
	m.history = history{compacted: m.revision, last: make(map[string]uint64)}
	m.out.Imported = true

	if imp.Limits != nil {
		m.limits, _ = withDefaults(imp.Limits)
		m.updateCluster(func(c *statepb.Cluster) { c.Limits = imp.Limits })
	}

	for _, prefix := range imp.DeletedPrefixes {
		for item := range m.Keys().Range(prefix, "", "") {
			m.replaceItem(&item, nil)
		}
	}
	for _, key := range imp.DeletedKeys {
		if old, ok := m.Get(key); ok {
			m.replaceItem(&old, nil)
		}
	}
	for _, item := range imp.Items {
		old, _ := m.Get(item.Key)
		m.replaceItem(&old, &Item{
			Key:      item.Key,
			Value:    item.Value,
			Revision: item.Revision,
			Created:  item.Created,
			Expires:  item.Expires,
		})
	}

	for _, name := range imp.ForgottenEvents {
		m.forgetEvent(name)
	}
	for _, e := range imp.Events {
		m.forgetEvent(e.Name)
		m.addEvent(e.Name, e.Revision)
	}
}

// forgetEvent deletes an event if it exists.
func (m *Machine) forgetEvent(name string) {
	if m.Event(name) != 0 {
		m.deleteEvent(name)
	}
}

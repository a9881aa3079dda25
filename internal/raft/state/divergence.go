package state

import (
	"bytes"
	"fmt"
	"slices"
)

// Contradiction returns an error if the machine cannot be a later state of the snapshot earlier:
// the machine lacks one of the snapshot's changes, or has a different change at the same revision.
// It compares the keys that have not changed since the snapshot, and also the history if it goes
// back far enough. It reads all keys.
func (m *Machine) Contradiction(earlier *Snapshot) error {
	revision := earlier.Revision()
	if m.revision < revision || m.term < earlier.Term() {
		return fmt.Errorf("it has revision %d in term %d, and this node revision %d in term %d", m.revision, m.term, revision, earlier.Term())
	}

	if n := len(earlier.changes); n > 0 && earlier.changes[n-1].Revision > m.history.compacted {
		last := earlier.changes[n-1]
		same := func(c Change) bool { return c.Revision == last.Revision && c.Kind == last.Kind && c.Name == last.Name }
		if !slices.ContainsFunc(m.history.changes, same) {
			return fmt.Errorf("it lacks the change of %q at revision %d", last.Name, last.Revision)
		}
	}

	// An imported state is one revision ahead of its last change, and the next import may use that
	// revision. Such a state has no history.
	settled := revision
	if revision > 0 && earlier.header.Compacted == revision {
		settled--
	}

	var err error
	m.items.Ascend("", func(key string, v *version) bool {
		if v.revision > settled {
			return true
		}
		if before := earlier.items.Get(key); before == nil || before.revision != v.revision || !bytes.Equal(before.value, v.value) {
			err = fmt.Errorf("its key %q, of revision %d, differs from that of this node", key, v.revision)
		}
		return err == nil
	})
	return err
}

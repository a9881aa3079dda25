package migrate

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// oldHistoryBytes is the only default limit that has changed since 0.2.0.
const oldHistoryBytes = 32 << 20

// changes names what one entry has changed. Names may be repeated.
type changes struct {
	prefixes []string // that were deleted
	keys     []string // that were set, or deleted one by one
	events   []string // that were fired or forgotten
	limits   bool
}

// wholeState returns the import that turns an empty state into the converted one.
func (m *machine) wholeState() *statepb.Import {
	return m.export(changes{keys: m.items.Keys(), events: m.events.Keys(), limits: true})
}

// lastEffect returns the data for a new entry that has the same effect as the last applied entry.
func (m *machine) lastEffect() ([]byte, error) {
	return (&statepb.Entry{Import: m.export(m.changed)}).MarshalVT()
}

// export returns the current state of everything in c, without sessions and the keys that they own.
func (m *machine) export(c changes) *statepb.Import {
	imp := &statepb.Import{
		Revision:        m.revision + 1, // for the end of the sessions
		Time:            m.time,
		DeletedPrefixes: unique(c.prefixes),
	}

	if c.limits {
		imp.Limits = proto.CloneOf(cmp.Or(m.configured, &statepb.Limits{}))
		imp.Limits.HistoryBytes = cmp.Or(imp.Limits.HistoryBytes, oldHistoryBytes)
	}

	for _, key := range unique(c.keys) {
		if item, ok := m.items.Get(key); ok && item.Session == 0 {
			imp.Items = append(imp.Items, item)
		} else {
			imp.DeletedKeys = append(imp.DeletedKeys, key)
		}
	}

	for _, name := range unique(c.events) {
		if revision, ok := m.events.Get(name); ok {
			imp.Events = append(imp.Events, &statepb.Event{Name: name, Revision: revision})
		} else {
			imp.ForgottenEvents = append(imp.ForgottenEvents, name)
		}
	}
	return imp
}

// unique sorts names in place and removes duplicates.
func unique(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}

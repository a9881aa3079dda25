package state

import (
	"bytes"
	"encoding/hex"
	"testing"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// goldenImport sets every field of an import.
func goldenImport() *statepb.Entry {
	return &statepb.Entry{Import: &statepb.Import{
		Revision:        20,
		Time:            300,
		Limits:          &statepb.Limits{Events: 9},
		DeletedPrefixes: []string{"p/"},
		DeletedKeys:     []string{"gone"},
		Items:           []*statepb.Item{{Key: "p/2", Value: []byte("new"), Revision: 19, Created: 18, Expires: 400}},
		ForgottenEvents: []string{"old"},
		Events:          []*statepb.Event{{Name: "new", Revision: 17}},
	}}
}

// imported returns a machine with what goldenImport changes.
func imported(t *testing.T) *Machine {
	t.Helper()
	m, err := Bootstrap(cluster(), 1, 1)
	if err != nil {
		t.Fatal(err)
	}

	first := &statepb.Import{Revision: 10, Time: 100, Events: []*statepb.Event{{Name: "old", Revision: 2}}}
	for _, key := range []string{"gone", "p/1", "p/2", "stays"} {
		first.Items = append(first.Items, &statepb.Item{Key: key, Revision: 1, Created: 1, Expires: 200})
	}
	if err := m.Import(first); err != nil {
		t.Fatal(err)
	}
	return m
}

func TestImport(t *testing.T) {
	const golden = "2a34081410ac021a0260092202702f2a04676f6e6532110a03702f3212036e6577181320122890033a036f6c6442070a036e65771011"

	data, _ := goldenImport().MarshalVT()
	if got := hex.EncodeToString(data); got != golden {
		t.Errorf("the encoding has changed to %s", got)
	}

	m := imported(t)
	if out, err := m.Apply(2, 1, data); err != nil || !out.Imported {
		t.Fatalf("got %+v, %v", out, err)
	}

	// "stays" is due, but only the entries of a leader expire keys.
	item, _ := m.Get("p/2")
	if m.Len() != 2 || string(item.Value) != "new" || item.Revision != 19 || item.Created != 18 || item.Expires != 400 {
		t.Errorf("%d keys, and p/2 is %+v", m.Len(), item)
	}
	if m.Event("old") != 0 || m.Event("new") != 17 || m.Revision() != 20 || m.Time() != 300 || m.Limits().Events != 9 {
		t.Errorf("events %d and %d, revision %d, time %d, limits %v", m.Event("old"), m.Event("new"), m.Revision(), m.Time(), m.Limits())
	}
	if again := restored(t, snapshotBytes(t, m.Snapshot())); again.Size() != m.Size() {
		t.Errorf("the size is %d, and %d after a restart", m.Size(), again.Size())
	}
}

func TestInvalidImportChangesNothing(t *testing.T) {
	for name, edit := range map[string]func(*statepb.Import){
		"earlier revision":   func(i *statepb.Import) { i.Revision, i.Items, i.Events = 9, nil, nil },
		"earlier time":       func(i *statepb.Import) { i.Time = 99 },
		"limits":             func(i *statepb.Import) { i.Limits.KeyBytes = 1 },
		"key without a name": func(i *statepb.Import) { i.Items[0].Key = "" },
		"key of the future":  func(i *statepb.Import) { i.Items[0].Revision = 21 },
		"key with a session": func(i *statepb.Import) { i.Items[0].Session = 1 },
		"revision in use":    func(i *statepb.Import) { i.Events[0].Revision = 2 },
		"event twice":        func(i *statepb.Import) { i.Events = append(i.Events, i.Events[0]) },
	} {
		m, entry := imported(t), goldenImport()
		before := snapshotBytes(t, m.Snapshot())
		edit(entry.Import)
		data, _ := entry.MarshalVT()

		if _, err := m.Apply(2, 1, data); err == nil || !bytes.Equal(before, snapshotBytes(t, m.Snapshot())) {
			t.Errorf("%s: the error is %v, or the state has changed", name, err)
		}
	}
}

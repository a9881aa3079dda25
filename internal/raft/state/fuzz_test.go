package state

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// FuzzApply applies arbitrary entries to two machines, one of which is restored from its snapshot each time. Both behave
// identically, and CheckBatch agrees with Apply.
func FuzzApply(f *testing.F) {
	var log []byte
	for _, e := range goldenEntries() {
		data, err := e.MarshalVT()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data, []byte{})
		log = data
	}
	f.Add(log, []byte{0xff})
	f.Add(stretchingEntry(everything(f)), []byte{})
	f.Fuzz(func(t *testing.T, first, second []byte) {
		a := everything(t).m
		b := restored(t, snapshotBytes(t, a.Snapshot()))
		for _, data := range [][]byte{first, second, first} {
			original := bytes.Clone(data)
			_, errA := a.Apply(a.Index()+1, a.Term(), data)
			if !bytes.Equal(data, original) {
				t.Fatal("Apply changed its data")
			}
			for i := range data {
				data[i] = 0xff // Apply must not retain it
			}
			_, errB := b.Apply(b.Index()+1, b.Term(), original)
			copy(data, original)
			if (errA == nil) != (errB == nil) {
				t.Fatalf("one machine returned %v, the other %v", errA, errB)
			}
			if _, unknown := errors.AsType[*UnknownCommandError](errA); errA != nil && !unknown {
				t.Fatal(errA)
			}
			checkBatches(t, data, errA)
			snapshot := snapshotBytes(t, a.Snapshot())
			if !bytes.Equal(snapshot, snapshotBytes(t, b.Snapshot())) {
				t.Fatal("the machines differ")
			}
			if b = restored(t, snapshot); b.Size() != a.Size() || b.Size() < 0 {
				t.Fatalf("size %d, restored %d", a.Size(), b.Size())
			}
		}
	})
}

// checkBatches checks that CheckBatch accepts the batches of an entry that was applied.
func checkBatches(t *testing.T, data []byte, applied error) {
	if applied != nil {
		return
	}
	for len(data) > 0 {
		number, kind, n := protowire.ConsumeTag(data)
		size := protowire.ConsumeFieldValue(number, kind, data[n:])
		if number == 3 && kind == protowire.BytesType {
			batch, _ := protowire.ConsumeBytes(data[n:])
			if err := CheckBatch(batch); err != nil {
				t.Fatalf("Apply took a batch that CheckBatch refuses: %v", err)
			}
		}
		data = data[n+size:]
	}
}

// FuzzCheckBatch: batches that CheckBatch accepts can be applied.
func FuzzCheckBatch(f *testing.F) {
	for _, e := range goldenEntries() {
		for _, b := range e.Batches {
			data, err := b.MarshalVT()
			if err != nil {
				f.Fatal(err)
			}
			f.Add(data)
		}
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		refused := CheckBatch(data)
		var b statepb.Batch
		if err := b.UnmarshalVT(data); refused == nil && err != nil {
			t.Fatalf("protobuf cannot read an accepted batch: %v", err)
		}
		m := New()
		out, err := m.Apply(1, 1, AppendBatch(AppendEntryHeader(nil, 1, 1, nil), data))
		if (err == nil) != (refused == nil) {
			t.Fatalf("CheckBatch says %v, Apply %v", refused, err)
		}
		if answers := len(b.Commands) + boolInt(b.Registration != nil); err == nil && len(out.Answers) != answers {
			t.Fatalf("%d answers to %d commands", len(out.Answers), answers)
		}
	})
}

func boolInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

// FuzzRestore: Restore does not panic, and a machine that it returns can write its snapshot.
func FuzzRestore(f *testing.F) {
	f.Add(everything(f).bytes())
	f.Add(snapshotBytes(f, New().Snapshot()))
	f.Fuzz(func(t *testing.T, stream []byte) {
		m, err := Restore(bytes.NewReader(stream))
		if err != nil {
			_, corrupt := errors.AsType[*CorruptError](err)
			_, unknown := errors.AsType[*UnknownCommandError](err)
			if !corrupt && !unknown || errors.Is(err, io.EOF) {
				t.Fatal(err)
			}
			return
		}
		again := snapshotBytes(t, m.Snapshot())
		if !bytes.Equal(again, snapshotBytes(t, restored(t, again).Snapshot())) {
			t.Fatal("restoring a snapshot changes it")
		}
		// In any state, it applies further entries without a panic.
		term := m.Term()
		for i, e := range goldenEntries() {
			e.Term, e.Time = term, 1<<63
			data, err := e.MarshalVT()
			if err != nil {
				t.Fatal(err)
			}
			if _, err := m.Apply(m.Index()+1, term, data); err != nil && m.Index() != 1<<64-1 {
				t.Fatalf("entry %d: %v", i, err)
			}
		}
		snapshotBytes(t, m.Snapshot())
	})
}

package journal

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
)

// document is a state with the kinds of JSON that make patches difficult.
type document struct {
	Edits   int
	Items   map[string]string // all with the same text
	Queue   []string          // likewise, apart from a number
	Zeros   []int
	Text    string
	Version int
}

func newDocument(entries, textBytes int) *document {
	d := &document{Items: map[string]string{}, Zeros: make([]int, 10*entries), Text: strings.Repeat("é", 10*entries)}
	text := strings.Repeat("the same text. ", textBytes)[:textBytes]
	for i := range entries {
		d.Items[fmt.Sprintf("item-%06d", 1000*i)] = text
		d.Queue = append(d.Queue, fmt.Sprint(i, text))
	}
	return d
}

// edit changes one entry, and the counters at both ends.
func (d *document) edit(chance *rand.Rand) {
	d.Edits, d.Version = d.Edits+1, d.Version+1
	entries := len(d.Zeros) / 10
	i := chance.IntN(len(d.Queue))

	switch entry := d.Queue[i]; chance.IntN(7) {
	case 0:
		d.Items[fmt.Sprintf("item-%06d", chance.IntN(1000*entries))] = d.Items["item-000000"]
	case 1:
		delete(d.Items, fmt.Sprintf("item-%06d", 1000*(1+chance.IntN(entries))))
	case 2:
		d.Queue = append(d.Queue[1:], fmt.Sprint(d.Edits, d.Items["item-000000"]))
	case 3:
		d.Queue = append(slices.Delete(d.Queue, i, i+1), entry)
	case 4:
		d.Queue = slices.Insert(slices.Delete(d.Queue, i, i+1), 0, entry)
	case 5:
		d.Zeros[chance.IntN(len(d.Zeros))] += chance.IntN(20)
	case 6:
		at := 2 * chance.IntN(10*entries)
		d.Text = d.Text[:at] + "è" + d.Text[at:]
	}
}

func (d *document) json() []byte {
	text, _ := json.Marshal(d)
	return text
}

func TestPatchAfterPatchGivesTheState(t *testing.T) {
	for seed := range uint64(50) {
		chance := rand.New(rand.NewPCG(seed, 0))
		d := newDocument(1+chance.IntN(30), chance.IntN(100))

		var snapshot []byte
		if seed%2 == 0 {
			snapshot = d.json()
		}

		var patches [][]byte
		for text := snapshot; len(patches) < 20; {
			for range chance.IntN(10) {
				d.edit(chance)
			}
			patches, text = append(patches, makePatch(text, d.json())), d.json()

			if got, err := applyPatches(snapshot, patches); !bytes.Equal(got, text) {
				t.Fatalf("seed %d, after %d patches: got %s and %v, want %s", seed, len(patches), got, err, text)
			}
		}
	}
}

func TestPatchDoesNotGrowWithTheState(t *testing.T) {
	for _, c := range []struct{ entries, textBytes int }{{100, 50}, {3000, 0}, {3000, 50}, {1000, 109}, {200, 1000}} {
		chance := rand.New(rand.NewPCG(1, 0))
		d := newDocument(c.entries, c.textBytes)

		text := d.json()
		for _, edits := range slices.Repeat([]int{1, 1, 1, 2, 8, 64}, 4) {
			for range edits {
				d.edit(chance)
			}

			next := d.json()
			if size := len(makePatch(text, next)); size > 50+edits*(2*c.textBytes+150) {
				t.Errorf("%+v: %d edits of %d bytes have a patch of %d", c, edits, len(text), size)
			}
			text = next
		}
	}
}

func TestLoadCopiesTheStateOnce(t *testing.T) {
	snapshot := bytes.Repeat([]byte("0"), 1<<20)
	var patches [][]byte
	for text := snapshot; len(patches) < 100; {
		next := bytes.Clone(text)
		next[9973*len(patches)]++
		patches, text = append(patches, makePatch(text, next)), next
	}

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := applyPatches(snapshot, patches)
	runtime.ReadMemStats(&after)
	if allocated := int(after.TotalAlloc - before.TotalAlloc); err != nil || allocated > 3*len(snapshot) {
		t.Errorf("a state of %d bytes takes %d; error %v", len(snapshot), allocated, err)
	}
}

func FuzzApplyRecords(f *testing.F) {
	old, next := []byte(`{"apple":3}`), []byte(`{"apple":5}`)
	f.Add(old, makePatch(old, next), append(makePatch(next, old), "\n#1\t0\tid\t3"...))

	f.Fuzz(func(t *testing.T, snapshot, first, second []byte) {
		records := [][]byte{first, second}
		text, _, applied := applyRecords(snapshot, records)
		if len(text) > len(snapshot)+len(first)+len(second) || applied > 0 && !bytes.HasPrefix(records[applied-1], patchHead(text)) {
			t.Errorf("%d records give %q", applied, text)
		}
	})
}

func FuzzPatch(f *testing.F) {
	d := newDocument(3, 50)
	old := d.json()
	d.edit(rand.New(rand.NewPCG(1, 0)))
	f.Add(old, d.json())

	f.Fuzz(func(t *testing.T, old, next []byte) {
		patches := [][]byte{makePatch(old, next), makePatch(next, old), makePatch(old, next)}
		if got, err := applyPatches(old, patches); err != nil || !bytes.Equal(got, next) {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

package check

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/anishathalye/porcupine"

	"github.com/kith-go/kith/internal/testutil/long"
)

// TestSearchIsSmall checks that histories of the size that tests record are far from the limit.
func TestSearchIsSmall(t *testing.T) {
	for _, tt := range []struct {
		name string
		w    Workload
		loss float64
		most int
	}{
		{"single keys", Workload{Clients: 5, Ops: 400, Keys: 8, Mix: SingleKey()}, 0.05, 2_000},
		{"single keys, a tenth lost", Workload{Clients: 5, Ops: 400, Keys: 8, Mix: SingleKey()}, 0.1, 4_000},
		{"all operations", Workload{Clients: 5, Ops: 200, Keys: 8, Mix: MultiKey()}, 0.05, 200_000},
	} {
		for tt.w.Seed = range uint64(3) {
			h, _ := simulate(t, tt.w, noBug, tt.loss)
			for _, part := range partition(newTimeline(h).resolved()) {
				if verdict, steps := search(porcupineHistory(part)); verdict != porcupine.Ok || steps > tt.most {
					t.Errorf("%s, seed %d: %v after %d steps", tt.name, tt.w.Seed, verdict, steps)
				}
			}
		}
	}
}

func TestPartition(t *testing.T) {
	w := writer{NewRecorder()}
	for i, key := range []string{"a", "b", "c/1", "c/2", "d"} {
		w.did(set(key, "1"), at(uint64(i+1)))
	}
	w.did(set("e", "1"), notDone)
	w.did(get("f"), unknown)
	w.did(Op{Kind: Txn, If: []Condition{{Key: "a"}}, Then: []Op{set("d", "2")}}, unknown)
	w.did(list("c/"), listed(5, Entry{"c/1", "1", 3}, Entry{"c/2", "1", 4}))
	var got []string
	for _, part := range partition(newTimeline(w.History()).resolved()) {
		var ids []int
		for _, o := range part {
			ids = append(ids, o.ID)
		}
		got = append(got, fmt.Sprint(ids))
	}
	slices.Sort(got)
	if want := []string{"[1 5 8]", "[2]", "[3 4 9]"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

// TestSearchLimit checks that a search that is given up is a failure.
func TestSearchLimit(t *testing.T) {
	long.Test(t)
	w := writer{NewRecorder()}
	for i := range 24 {
		w.Call(i, set("a", fmt.Sprint(i)))
	}
	w.did(get("a"), found("never written", 1))
	if r := check(w.History()); !slices.ContainsFunc(r.violations, func(v violation) bool { return strings.Contains(v.text, "history too large") }) {
		t.Errorf("%v", r.violations)
	}
}

// fakeT records how a test fails.
type fakeT struct {
	testing.TB
	dir    string
	errors string
}

func (t *fakeT) Helper()                           {}
func (t *fakeT) ArtifactDir() string               { return t.dir }
func (t *fakeT) Errorf(format string, args ...any) { t.errors += fmt.Sprintf(format+"\n", args...) }

// TestVerify checks that a report names the result that is wrong and what led to it, and
// where the history and its picture are.
func TestVerify(t *testing.T) {
	w, fake := writer{NewRecorder()}, &fakeT{dir: t.TempDir()}
	for i := range 200 {
		w.did(set("a", fmt.Sprint(i)), at(uint64(i+1)))
		r := found(fmt.Sprint(i), uint64(i+1))
		if i == 150 {
			Verify(fake, "make test", w.Recorder)
			if fake.errors != "" {
				t.Fatalf("a good history failed: %s", fake.errors)
			}
			r = found("140", 141)
		}
		w.did(get("a"), r)
	}
	Verify(fake, "make test", w.Recorder)
	for _, want := range []string{"explains the result of\n  #302 ", "\n  #301 ", "revisions: stale read", fake.dir, "again with: make test"} {
		if !strings.Contains(fake.errors, want) {
			t.Errorf("%q is missing in %s", want, fake.errors)
		}
	}
	if strings.Contains(fake.errors, "#303 ") {
		t.Errorf("later operations are in %s", fake.errors)
	}
	for file, want := range map[string]string{"history.txt": "#302 client 0 [", "linearizable.html": "#302 client 0 ["} {
		if b, err := os.ReadFile(filepath.Join(fake.dir, file)); err != nil || !strings.Contains(string(b), want) {
			t.Errorf("%s: %v, %d bytes", file, err, len(b))
		}
	}
}

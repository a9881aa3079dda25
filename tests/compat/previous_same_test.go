//go:build unix

package compat

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/txtar"
)

// A selection divides the tests of a release's package. Both lists are sorted.
type selection struct {
	run  []string
	same []string // the source has a test that does the same
}

// selectTests returns the selection for each tested package of a release. A test is the same if it is
// not listed, and the source has its fingerprint and its package's test data in the same directory.
// Within nodeTests, the directory may be any.
func selectTests(t *testing.T, release, source string, listed map[string][]string) map[string]selection {
	t.Helper()
	keepsData := func(dir, home string) bool {
		return keepsFiles(t, filepath.Join(release, dir, "testdata"), filepath.Join(source, home, "testdata"))
	}

	// A test that mentions testdata may read the files of another package.
	dirs := testedPackages(t, release)
	keepsAllData := !slices.ContainsFunc(dirs, func(dir string) bool { return !keepsData(dir, dir) })

	current := map[string]map[string]fingerprint{}
	for _, home := range testedPackages(t, source) {
		current[home] = fingerprints(t, source, home)
	}

	selections := map[string]selection{}
	for _, dir := range dirs {
		known := map[fingerprint]bool{}
		for home, tests := range current {
			if (home == dir || inNodeTests(home) && inNodeTests(dir)) && keepsData(dir, home) {
				for _, f := range tests {
					known[f] = keepsAllData || !f.namesData
				}
			}
		}

		tests := fingerprints(t, release, dir)
		for _, name := range listed[dir] {
			name, _, _ = strings.Cut(strings.TrimSuffix(name, "?"), "/")
			tests[name] = fingerprint{} // runs, even if it does not exist
		}

		var s selection
		for _, name := range slices.Sorted(maps.Keys(tests)) {
			if known[tests[name]] {
				s.same = append(s.same, name)
			} else {
				s.run = append(s.run, name)
			}
		}
		selections[dir] = s
	}
	return selections
}

// keepsFiles reports whether each file below old is below current, too, with the same content. old
// need not exist.
func keepsFiles(t *testing.T, old, current string) bool {
	t.Helper()
	kept := true
	err := fs.WalkDir(os.DirFS(old), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(filepath.Join(current, name))
		kept = kept && err == nil && bytes.Equal(content, []byte(readFile(t, filepath.Join(old, name))))
		return nil
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	return kept
}

// sampleTests is a checkout as a txtar archive. It is only parsed.
const sampleTests = `
-- root_test.go --
package kith_test

func TestRoot(t *testing.T) {}
-- testdata/peers.json --
three peers
-- kv/export_test.go --
package kv

func Exported() int { return 100 }

func (s *Store) String() string { return "store" }

func TestInternal(t *testing.T) {}
-- kv/helpers_test.go --
package kv_test

import _ "time/tzdata"

func TestMain(m *testing.M) { prepare(); m.Run() }

func init() { register("first") }

var started = launch("early")

var errUnused = errors.New("unused")

func prepare() { setLimit(200) }

func outer() { inner() }

// inner is a helper of a helper.
func inner() { work(300) }

type fake[T any] struct{ calls int }

func (f *fake[T]) Close() { f.calls = 400 }

var (
	table = []func(){func() { work(500) }}
	other = 600
)

const (
	low = iota
	high
)
-- kv/kv_test.go --
package kv_test

import (
	"math/rand/v2"
	"example.com/kv"
)

func TestBody(t *testing.T)     { inner := t.outer("body"); inner() }
func TestHelper(t *testing.T)   { outer := outer(); use(outer) }
func TestMethod(t *testing.T)   { use(&fake[int]{}) }
func TestVariable(t *testing.T) { use(table) }
func TestConstant(t *testing.T) { use(high) }
func TestImport(t *testing.T)   { rand.Int() }
func TestExport(t *testing.T)   { kv.Exported() }
func TestParent(t *testing.T)   { self("-test.run=^TestChild$") }
func TestChild(t *testing.T)    { serve(700) }
func FuzzShared(f *testing.F)   { read("../testdata/peers.json") }

func Example() {
	show() // a remark
	// Output: shown
}
-- kv/testdata/golden --
golden bytes
-- lock/lock_test.go --
//go:build unix

package lock_test

import "example.com/go-client"

func TestClient(t *testing.T) { client.Dial() }
-- tests/cluster/start_test.go --
package cluster_test

func TestStart(t *testing.T) { start() }
func TestPath(t *testing.T)  { read("../../go.mod") }
-- tests/cluster/internal_test.go --
package cluster

func TestInside(t *testing.T) {}
-- tests/cluster/stop/stop_test.go --
package stop_test

func TestStop(t *testing.T) { stop() }
-- tests/e2e/e2e_test.go --
package e2e

func TestProcesses(t *testing.T) { spawn() }
`

func TestSelectTests(t *testing.T) {
	const allOfKV = "Example FuzzShared TestBody TestChild TestConstant TestExport TestHelper TestImport " +
		"TestInternal TestMethod TestParent TestVariable"

	tests := []struct {
		name   string
		edits  []string // pairs of a text in the release and its replacement in the source
		listed []string // for kv
		want   string   // the tests that run
	}{
		{name: "nothing"},
		{name: "comments", edits: []string{"a helper of a helper", "small", "a remark", "a note"}},
		{name: "layout", edits: []string{"{ prepare(); m.Run() }", "{\n\tprepare()\n\n\tm.Run() }"}},
		{name: "new test", edits: []string{"func TestBody", "func TestNew(t *testing.T) {}\nfunc TestBody"}},
		{name: "new test data", edits: []string{"golden bytes\n", "golden bytes\n-- kv/testdata/new --\n"}},
		{name: "unused variables", edits: []string{"600", "601", `"unused"`, `"idle"`}},
		{name: "untested package", edits: []string{"spawn()", ""}},

		{name: "body", edits: []string{`"body"`, `"changed"`}, want: "TestBody"},
		{name: "removed test", edits: []string{"func TestBody", "// func TestBody"}, want: "TestBody"},
		{name: "removed package", edits: []string{"lock/lock_test.go", "lock/notes"}, want: "TestClient"},
		{name: "helper of a helper", edits: []string{"300", "301"}, want: "TestHelper"},
		{name: "method", edits: []string{"400", "401"}, want: "TestMethod"},
		{name: "new method", edits: []string{"type fake", "func (fake[T]) Flush() {}\ntype fake"}, want: "TestMethod"},
		{name: "variable", edits: []string{"500", "501"}, want: "TestVariable"},
		{name: "position of a constant", edits: []string{"\thigh\n", "\tmiddle\n\thigh\n"}, want: "TestConstant"},
		{name: "exported for tests", edits: []string{"100", "101"}, want: "TestExport"},
		{name: "child process", edits: []string{"700", "701"}, want: "TestChild TestParent"},
		{name: "output", edits: []string{"shown", "hidden"}, want: "Example"},
		{name: "unordered output", edits: []string{"Output:", "Unordered output:"}, want: "Example"},
		{name: "another import", edits: []string{`"math/rand/v2"`, `"crypto/rand"`}, want: "TestImport"},
		{name: "renamed import", edits: []string{`"math/`, `random "math/`, "rand.Int", "random.Int"}, want: "TestImport"},
		{name: "import of unknown name", edits: []string{"go-client", "go-other"}, want: "TestClient"},
		{name: "build constraint", edits: []string{"go:build unix", "go:build cgo"}, want: "TestClient"},
		{name: "file of another system", edits: []string{"lock_test.go", "lock_windows_test.go"}, want: "TestClient"},
		{name: "directive", edits: []string{"package lock", "//go:debug panicnil=1\npackage lock"}, want: "TestClient"},

		{name: "TestMain", edits: []string{"m.Run()", "os.Exit(m.Run())"}, want: allOfKV},
		{name: "helper of TestMain", edits: []string{"200", "201"}, want: allOfKV},
		{name: "init", edits: []string{`"first"`, `"second"`}, want: allOfKV},
		{name: "initializer", edits: []string{`"early"`, `"late"`}, want: allOfKV},
		{name: "new initializer", edits: []string{"600", "func() int { return 600 }()"}, want: allOfKV},
		{name: "blank import", edits: []string{"time/tzdata", "expvar"}, want: allOfKV},
		{name: "method of the product", edits: []string{`"store"`, `"shop"`}, want: allOfKV},
		{name: "test data", edits: []string{"golden bytes", "other bytes"}, want: allOfKV},
		{name: "removed test data", edits: []string{"testdata/golden", "testdata/silver"}, want: allOfKV},
		{name: "shared test data", edits: []string{"three peers", "four peers"}, want: "FuzzShared TestRoot"},

		{name: "helpers moved to another file", edits: []string{"func outer", "-- kv/a_test.go --\npackage kv_test\nfunc outer"}},
		{name: "test moved to another file", edits: []string{"func TestParent", "-- kv/a_test.go --\npackage kv_test\nfunc TestParent"}},
		{name: "moved to a subpackage", edits: []string{"cluster/start_", "cluster/start/start_", "package cluster_test", "package start_test"}, want: "TestPath"},
		{name: "moved between subpackages", edits: []string{"cluster/stop/", "cluster/end/", "package stop_test", "package end_test"}},
		{name: "moved and changed", edits: []string{"cluster/stop/", "cluster/end/", "stop()", "sim.Stop()"}, want: "TestStop"},
		{name: "moved internal test", edits: []string{"cluster/internal_", "cluster/stop/internal_"}, want: "TestInside"},
		{name: "moved to another package", edits: []string{"lock/lock_", "group/lock_"}, want: "TestClient"},

		{name: "listed", listed: []string{"TestBody?", "TestHelper/part", "TestMissing"}, want: "TestBody TestHelper TestMissing"},
	}

	release := unpackSample(t, sampleTests)
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			edited := sampleTests
			for pair := range slices.Chunk(tt.edits, 2) {
				if strings.Count(edited, pair[0]) != 1 {
					t.Fatalf("the sample does not have %q once", pair[0])
				}
				edited = strings.Replace(edited, pair[0], pair[1], 1)
			}

			var run []string
			for _, s := range selectTests(t, release, unpackSample(t, edited), map[string][]string{"kv": tt.listed}) {
				run = append(run, s.run...)
			}
			slices.Sort(run)
			if got := strings.Join(run, " "); got != tt.want {
				t.Errorf("runs %q, want %q", got, tt.want)
			}
		})
	}
}

func unpackSample(t *testing.T, archive string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	files, err := txtar.FS(txtar.Parse([]byte(archive)))
	if err == nil {
		err = os.CopyFS(dir, files)
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

package main

import (
	"embed"
	"encoding/json"
	"fmt"
	"go/version"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
)

// goRelease is the release of Go whose standard library the patches were written for.
const goRelease = "go1.27"

// additions has one new file for each package in extended.
//
//go:embed testdata/*/seeded.go
var additions embed.FS

var extended = []string{"runtime", "internal/runtime/maps", "crypto/internal/sysrand"}

// A patch replaces each occurrence of a text in the files of the standard library that match a
// pattern. In the replacement, $0 stands for that text.
type patch struct{ files, text, replacement string }

var patches = []patch{
	// The seed chooses the next goroutine.
	{"runtime/synctest.go", "\t// This is newproc,", "seededBegin(gp); defer seededEnd()$0"},
	{"runtime/proc.go", "func runqput(pp *p, gp *g, next bool) {", "$0 if seededQueue(gp) { return }"},
	{"runtime/proc.go", "\n\t// Poll network.", "if gp := seededNext(); gp != nil { return gp, false, false }$0"},
	{"runtime/proc.go", "func execute(gp *g, inheritTime bool) {", "$0 seededRun(gp)"},
	{"runtime/coro.go", "setGNoWB(&mp.curg, gnext)", "$0; seededRun(gnext)"},
	{"runtime/proc.go", "func park_m(gp *g) {", "$0 seededPark(gp)"},
	{"runtime/proc.go", "func gdestroy(gp *g) {", "$0 seededYield(gp)"},
	{"runtime/proc.go", "func gosched_m(gp *g) {", "$0 if gp.bubble != nil { seededYield(gp); goyield_m(gp) }"},

	// It chooses among the cases of a select, and among timers of the same instant.
	{"runtime/select.go", "j := cheaprandn(uint32(norder + 1))", "$0; if gp.bubble != nil { j = uint32(seededRand() % uint64(norder+1)) }"},
	{"runtime/time.go", "t.rand = cheaprand()", "t.rand = uint32(seededRand())"},
	// A select would start its timers in the order of their addresses.
	{"runtime/select.go", "if c.timer != nil {\n\t\t\tblockTimerChan(c)", "}; for _, i := range pollorder { c := scases[i].c; $0"},
	// Among cases with the same channel, the addresses of the other channels would choose.
	{"runtime/select.go", "\t// lock all the channels involved", "seededLockOrder(scases, pollorder, lockorder)$0"},
	// A mutex would become fair after a millisecond of real time.
	{"runtime/sema.go", "func internal_sync_nanotime() int64 {", "$0 if b := getg().bubble; b != nil { return b.now }"},

	// It is the source of random numbers.
	{"math/rand/rand.go", "runtime_rand runtime.rand", "runtime_rand runtime.seededRand"},
	{"math/rand/v2/rand.go", "runtime_rand runtime.rand", "runtime_rand runtime.seededRand"},
	{"hash/maphash/maphash.go", "runtime_rand runtime.rand", "runtime_rand runtime.seededRand"},
	{"os/tempfile.go", "runtime_rand runtime.rand", "runtime_rand runtime.seededRand"},
	{"crypto/internal/sysrand/rand.go", "func Read(b []byte) {", "$0 seededRead(b); return"},

	// It orders maps. They draw no number, because the compiler decides which maps ask for one.
	{"runtime/rand.go", "func maps_rand() uint64 {", "$0 return seededMix(^seeded.state)"},
	{"internal/runtime/maps/runtime_alg.go", "bootstrapRand()", "(uint64(i+1) * 0x9e3779b97f4a7c15)"},
	{"internal/runtime/maps/*.go", "typ.Hasher(", "seededHash(typ, "},
	{"internal/runtime/maps/runtime_fast*.go", "if memHashAESImplemented && UseAeshash {",
		"if k := key; true { hash = seededHash(typ, abi.NoEscape(unsafe.Pointer(&k)), 0) } else $0"},
	{"internal/runtime/maps/table.go", "const maxTableCapacity = 1024", "const maxTableCapacity = 8192"},
	{"internal/sync/hashtriemap.go", "ht.seed = uintptr(runtime_rand())", "ht.seed = 0"},

	// The garbage collector empties no pools, runs no cleanups, and clears no weak pointers.
	{"sync/pool.go", "func poolCleanup() {", "$0 return"},
	{"runtime/mcleanup.go", "cleanup func(S), arg S) Cleanup {", "$0 return Cleanup{}"},
	{"weak/pointer.go", "func Make[T any](ptr *T) Pointer[T] {", "var kept []any; $0 kept = append(kept, ptr)"},

	// The times of files are real ones. Instead, each file looks as if it had just been written.
	{"os/types_unix.go", "return fs.modTime", "return time.Now()"},
	// Stack traces have addresses, and get into logs and messages.
	{"runtime/debug/stack.go", "func Stack() []byte {", `$0 return []byte("no stack trace in a seeded test")`},
}

// patchLibrary returns the changed and new files of a release's standard library, by path.
func patchLibrary(release string, library fs.FS) (map[string]string, error) {
	if version.Lang(release) != goRelease {
		return nil, fmt.Errorf("the patches are for %s, not for %s", goRelease, release)
	}

	files := make(map[string]string)
	for _, p := range patches {
		if err := p.apply(library, files); err != nil {
			return nil, err
		}
	}

	for _, pkg := range extended {
		text, err := additions.ReadFile(path.Join("testdata", path.Base(pkg), "seeded.go"))
		if err != nil {
			return nil, err
		}
		files[pkg+"/seeded.go"] = string(text)
	}
	return files, nil
}

// apply adds its result to the files that earlier patches have changed.
func (p patch) apply(library fs.FS, changed map[string]string) error {
	names, err := fs.Glob(library, p.files)
	if err != nil {
		return err
	}

	found := false
	for _, name := range names {
		text, ok := changed[name]
		if !ok {
			original, err := fs.ReadFile(library, name)
			if err != nil {
				return err
			}
			text = string(original)
		}

		if strings.Contains(text, p.text) {
			changed[name] = strings.ReplaceAll(text, p.text, strings.ReplaceAll(p.replacement, "$0", p.text))
			found = true
		}
	}
	if !found {
		return fmt.Errorf("%s lacks %q", p.files, p.text)
	}
	return nil
}

// writeOverlay writes the patched files to dir, and returns the file for go build -overlay. It
// fails if they do not fit the installed Go, which it leaves unchanged.
func writeOverlay(dir string) (string, error) {
	env, err := goCommand("env", "GOVERSION", "GOROOT")
	if err != nil {
		return "", err
	}
	release, root, _ := strings.Cut(strings.TrimSpace(env), "\n")
	library := filepath.Join(root, "src")

	files, err := patchLibrary(release, os.DirFS(library))
	if err != nil {
		return "", err
	}

	replace := make(map[string]string)
	for name, text := range files {
		patched := filepath.Join(dir, strings.ReplaceAll(name, "/", "_"))
		if err := os.WriteFile(patched, []byte(text), 0o600); err != nil {
			return "", err
		}
		replace[filepath.Join(library, name)] = patched
	}

	index, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(overlay, index, 0o600); err != nil {
		return "", err
	}

	if _, err := goCommand(append([]string{"build", "-trimpath", "-overlay", overlay}, extended...)...); err != nil {
		return "", err
	}
	return overlay, nil
}

//go:build unix

package compat

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
)

var (
	programReleases = flag.String("programs.releases", "e499a810 9760a068", "the `commits` on which TestPrograms sees what works")
	programCommit   = flag.String("programs.commit", "", "the `commit` that TestPrograms checks; default: the source")
)

// calls is what a program in testdata/programs has seen.
type calls struct {
	Done, Failed  int
	Mean, Slowest time.Duration
	FirstError    string
}

// regression says how now is worse than before; "" if it is not. The margins cover the order of
// goroutines and the phases of timers, which differ from run to run.
func regression(before, now calls) string {
	switch {
	case before.Failed > 0:
		return "" // the program did not work
	case now.Failed > 0:
		return fmt.Sprintf("%d of %d calls fail: %s", now.Failed, now.Failed+now.Done, now.FirstError)
	case now.Done == 0:
		return "no call returns"
	case now.Mean > before.Mean*3/2+10*time.Millisecond:
		return fmt.Sprintf("a call takes %v instead of %v", now.Mean, before.Mean)
	case now.Slowest > before.Slowest*2+time.Second:
		return fmt.Sprintf("the slowest call takes %v instead of %v", now.Slowest, before.Slowest)
	}
	return ""
}

// TestPrograms runs the same ordinary programs on earlier releases and on the source, in virtual
// time. What worked there must work here, and about as fast.
func TestPrograms(t *testing.T) {
	long.Test(t)
	now := runPrograms(t, *programCommit)

	compared := map[string]bool{}
	for release := range strings.FieldsSeq(*programReleases) {
		for name, before := range runPrograms(t, release) {
			t.Logf("%s: %+v at %s, now %+v", name, before, release, now[name])
			compared[name] = compared[name] || before.Failed == 0 && before.Done > 0
			if how := regression(before, now[name]); how != "" {
				t.Errorf("%s worked at %s, and now %s", name, release, how)
			}
		}
	}

	for name := range now {
		if !compared[name] {
			t.Errorf("%s works on no release, so it checks nothing", name)
		}
	}
}

// runPrograms returns the results by program. An empty commit means the source.
func runPrograms(t *testing.T, commit string) map[string]calls {
	t.Helper()
	root, err := filepath.Abs(*source)
	if err != nil {
		t.Fatal(err)
	}

	// The relative path of the library is the same in each run, which lets the build cache work.
	top := t.TempDir()
	dir, library := filepath.Join(top, "programs"), filepath.Join(top, "kith")
	switch {
	case commit == "":
		runIn(t, top, "ln", "-s", root, library)
	case exec.Command("git", "-C", root, "cat-file", "-e", commit+"^{commit}").Run() != nil:
		t.Skipf("the git history lacks %s: use a full clone", commit)
	default:
		runIn(t, root, "git", "archive", "--prefix=kith/", "--output", library+".tar", commit)
		runIn(t, top, "tar", "-xf", library+".tar")
	}

	if err := os.CopyFS(dir, os.DirFS("testdata/programs")); err != nil {
		t.Fatal(err)
	}
	makeModule(t, dir, library)
	runIn(t, dir, "go", "mod", "edit", "-replace="+module+"=../kith")
	runIn(t, dir, "env", "CGO_ENABLED=0", "go", "test", "-trimpath", "-vet=off", "-count=1", "-timeout=10m", ".")
	return decode[map[string]calls](t, readFile(t, filepath.Join(dir, "results.json")))
}

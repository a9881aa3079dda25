package release

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// withFakeSteps returns a repository in which each step of CI passes, unless it is $FAIL.
func withFakeSteps(t *testing.T) repository {
	r := newRepository(t)
	r.write("go.mod", "go 1.27.0")
	r.fake("go", "")
	r.fake("renice", "")
	r.fake("make", `
		shift 2
		echo "$*" >>bin/calls
		[ "$1" != "$FAIL" ]`)
	return r
}

// inWorkflow returns the words in the workflow's list with that name.
func inWorkflow(t *testing.T, list string) string {
	t.Helper()
	text, err := os.ReadFile("../../.github/workflows/ci.yml")
	match := regexp.MustCompile(list + `: \[(.*)\]`).FindSubmatch(text)
	if match == nil {
		t.Fatalf("the workflow has no list of %s: %v", list, err)
	}
	return strings.ReplaceAll(string(match[1]), ",", "")
}

func TestWorkflowRunsAllOfCI(t *testing.T) {
	r := withFakeSteps(t)
	r.run(0, ".ci/run")
	whole := r.run(0, "sort bin/calls; rm bin/calls", "faults", "staticcheck")

	r.run(0, ".ci/run "+inWorkflow(t, "parts"))
	r.prints("sort bin/calls", whole)
	r.run(2, ".ci/run lnit", "no part lnit", "lint")
}

func TestWorkflowRunsAllSuites(t *testing.T) {
	text, err := os.ReadFile("../../Makefile")
	if want := "\nSUITES   ?= " + inWorkflow(t, "suites") + "\n"; !strings.Contains(string(text), want) {
		t.Errorf("the Makefile lacks %q: %v", want, err)
	}
}

func TestEachJobCanFailCI(t *testing.T) {
	r := withFakeSteps(t)
	for _, step := range []string{"test", "faults", "compare-pins", "compat", "staticcheck"} {
		r.run(1, "FAIL="+step+" .ci/run", "Failures: --- FAIL: make "+step)
	}

	r.fake("renice", "false")
	r.run(1, ".ci/run", "has ended before its last step")
}

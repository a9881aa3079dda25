package release

import (
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
)

const (
	// check runs the release check with the process ID in $CHECK, and steps prints the steps that it ran.
	check = ": >bin/calls; CHECK=$$ exec .ci/release"
	steps = "sort bin/calls"

	passed = "The release check has passed."
)

// withFakeMake returns a repository in which each step passes, unless the script bin/on-TARGET fails.
func withFakeMake(t *testing.T) repository {
	long.Costly(t)
	r := newRepository(t)
	r.fake("go", `[ "$3" != affected ] || cat bin/affected`) // without that file, all steps count as affected
	r.commit("node.go", `const Version = "1.0.0"`)
	r.fake("renice", "")
	r.fake("make", `
		[ "$2" != tools ] || exit 0
		shift 2
		echo "$*" >>bin/calls
		[ ! -e "bin/on-$1" ] || . "bin/on-$1"`)
	return r
}

func TestProseRepeatsItsReaders(t *testing.T) {
	r := withFakeMake(t)
	first := r.commit("node.go", "code")
	r.run(0, check, passed, "test-manual passed on "+first+" as part of: ci")
	r.run(1, "grep test-manual bin/calls")
	r.run(0, check, passed)
	r.prints(steps, "vulncheck")

	r.write("docs/design/performance.svg", "chart")
	r.write("bench/results/kv.txt", "figures")
	second := r.commit("CONTRIBUTING.md", "prose")
	r.run(0, check, passed, "seeds-faults passed on "+first, "test-manual passed on "+second)
	r.prints(steps, "test-manual vulncheck")

	for _, page := range []string{"docs/operations.md", "CHANGELOG.md"} {
		r.commit(page, "read by test-install")
		r.run(0, check, passed)
		r.prints(steps, "test-install test-manual vulncheck")
	}

	third := r.commit("docs/monitoring/alerts.yaml", "no prose")
	r.run(0, check, passed, "seeds-faults passed on "+third, "models passed on "+third)
}

func TestCheckNeedsCI(t *testing.T) {
	r := withFakeMake(t)
	r.write("bin/on-ci", "false")
	r.run(1, check, "ci FAILED")
	r.run(0, steps, "test-manual", "test-race SHARE=rest")

	r.write("bin/on-ci", "true")
	r.run(0, check, passed)
	r.prints(steps, "ci vulncheck")
}

func TestCarriedStepsCoverNothing(t *testing.T) {
	r := withFakeMake(t)
	r.run(0, check, passed)

	r.commit("node.go", "fix")
	r.run(0, "export CARRY=test-race; "+check, passed)
	r.run(0, steps, "test-manual")
}

func TestPinsRepeatTheInstallation(t *testing.T) {
	r := withFakeMake(t)
	pin := func(commit, others string) string {
		r.write("side/go.sum", "github.com/kith-go/kith v0.0.0-20270102154044-"+commit+" h1:"+commit)
		return r.commit("side/go.mod", require+commit+"\n"+others)
	}
	first := pin("aaaaaaaaaaaa", "require example.com/library v1.0.0")
	r.run(0, check, passed)

	pin("bbbbbbbbbbbb", "require example.com/library v1.0.0")
	r.run(0, check, passed, "seeds-faults passed on "+first)
	r.prints(steps, "compare-pins tidy test-install vulncheck")

	third := pin("cccccccccccc", "require example.com/library v1.1.0")
	r.run(0, check, passed, "models passed on "+third)
}

func TestFailedSeedsRepeatAfterProse(t *testing.T) {
	r := withFakeMake(t)
	r.write("bin/on-seeds", `[ "$4" != SUITES=late ]`)
	r.run(1, check, "seeds-late FAILED: make seeds FROM=", "seeds-expect passed", "test-kubernetes passed")
	failed := r.run(0, "grep SUITES=late bin/calls")

	r.commit("CONTRIBUTING.md", "prose")
	r.run(1, check)
	r.prints(steps, failed+" test-manual vulncheck")
}

func TestRepairRepeatsWhatItCanAffect(t *testing.T) {
	r := withFakeMake(t)
	r.run(0, check, passed)
	seeds := r.run(0, "grep SUITES=late bin/calls")

	const always = "build-all ci compare-pins tidy mutations "
	r.write("bin/affected", "gateway/redis\ntests/models/other")
	r.commit("gateway/redis/url.go", "repair")
	r.run(0, check, passed)
	r.prints(steps, always+"test-newest test-race SHARE=rest test-redis test-windows vulncheck")

	t.Log("the seeds follow from the version")
	r.write("bin/affected", "tests/faults")
	r.commit("kv/store.go", "repair")
	r.run(0, check, passed)
	r.prints("grep SUITES=late bin/calls", seeds)

	r.commit("node.go", `const Version = "1.1.0"`)
	r.run(0, check, passed)
	if next := r.run(0, "grep SUITES=late bin/calls"); next == seeds {
		t.Errorf("two versions run %q", next)
	}

	t.Log("all steps depend on the program that runs their tests")
	r.commit("tests/run/job.go", "repair")
	r.run(0, check, passed)
	r.run(0, steps, "models")
}

func TestCarryOver(t *testing.T) {
	r := withFakeMake(t)
	first := r.commit("node.go", "code")
	r.run(0, check, passed)

	second := r.commit("node.go", "fix")
	r.run(2, "CARRY='ci modles' .ci/release", "cannot carry over modles")

	r.write("bin/on-mutations", "false")
	r.run(1, "export CARRY='test-* seeds-* models'; "+check, "ci passed on "+second)
	r.prints(steps, "build-all ci compare-pins tidy mixed-fleets mixed-nodes SHARE=rest mixed-scenario mutations vulncheck")
	r.run(2, "CARRY=mutations .ci/release", "cannot carry over mutations")

	t.Log("the decision holds for this code, and for no later fix")
	r.write("bin/on-mutations", "true")
	r.run(0, check, passed, "models carried over: passed on "+first)
	r.prints(steps, "mutations vulncheck")

	third := r.commit("node.go", "another fix")
	r.run(0, "CARRY='test-* seeds-*' .ci/release", "models passed on "+third, "test-race carried over: passed on "+first)
}

func TestKilledCheckResumes(t *testing.T) {
	r := withFakeMake(t)
	r.write("bin/on-test-kubernetes", "kill $CHECK; exec sleep 3600")
	r.run(130, check)
	r.run(0, "flock bin/release-check/lock true") // waits for the jobs to end

	r.write("bin/on-test-kubernetes", "true")
	r.run(0, check, passed)
	r.prints(steps+" | grep -v seeds", "test-kubernetes vulncheck")
}

func TestOneCheckAtATime(t *testing.T) {
	r := withFakeMake(t)
	r.run(2, "mkdir bin/release-check && flock bin/release-check/lock .ci/release", "another release check")
}

func TestKilledJobFails(t *testing.T) {
	r := withFakeMake(t)
	r.write("bin/on-test-install", `kill -s KILL -- -$(cut -d' ' -f5 /proc/$PPID/stat)`)
	r.run(1, check, "FAILED: it has ended before its last step")
}

func TestEditDuringCheck(t *testing.T) {
	r := withFakeMake(t)
	r.write("bin/on-test-openstack", "echo edit >node.go")
	r.run(1, check, "test-openstack FAILED: the checkout has changed")
	r.run(2, check, "commit or remove your changes")

	r.run(0, "git checkout node.go && rm bin/on-test-openstack")
	r.run(0, check, passed)
	r.prints(steps+" | grep -v seeds", "test-kubernetes test-openstack vulncheck")
}

func TestCheckWithoutNetwork(t *testing.T) {
	r := withFakeMake(t)
	r.fake("go", "[ $1 = env ] || { echo dial tcp; exit 1; }")
	r.write("bin/on-vulncheck", ".ci/vulncheck .")
	r.run(0, check, "vulncheck not run: it needs a module proxy "+passed)
}

func TestVariablesDoNotWeakenSteps(t *testing.T) {
	r := withFakeMake(t)
	r.write("bin/on-ci", `[ -z "$SHARE$ARGS$MAKEFLAGS" ]`)
	r.run(0, "SHARE=brief ARGS=-short MAKEFLAGS='-- MINUTES=1' .ci/release", passed)

	r.fake("go", `echo "$GOFLAGS"`)
	r.run(0, "GOFLAGS='-mod=mod -tags=short' .ci/release", passed)
	for _, flag := range []string{"-short", "-run", "-skip", "-test.run"} {
		r.run(2, "GOFLAGS='-mod=mod "+flag+"=1' .ci/release", "GOFLAGS has "+flag)
	}
}

func TestMissingRedisFailsCheck(t *testing.T) {
	r := newRepository(t)
	r.fake("micromamba", "false")
	r.run(0, ".ci/redis false", "Redis 8 could not be installed")
	r.run(1, "CI=true .ci/redis true", "could not be installed")
}

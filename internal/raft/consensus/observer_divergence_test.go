package consensus

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/kith-go/kith/internal/testutil/long"
)

// A voter's disk returns to a copy from before it was elected, and it is elected for the same term
// again. An observer that has applied entries of the first election halts (S3, S20).
func TestObserverHaltsAtFork(t *testing.T) {
	long.Test(t)
	writes := func(n int, key string) []string { return slices.Repeat([]string{"propose b " + key + " new"}, n) }
	type fork struct{ lost, written []string } // the commands before and after the rollback

	forks := map[string]fork{
		"the leader has discarded the entry": {writes(1, "k"), []string{"fill b"}},
		"the observer has only a snapshot":   {[]string{"partition o", "fill b", "heal"}, writes(6, "other")},
		"a later term":                       {writes(3, "k"), append([]string{"transfer b c"}, writes(4, "other")...)},

		// Both logs end with the empty first entry of the same term, at the same index: after their
		// restart, b and c need two entries to register.
		"an election on both sides": {
			append(writes(4, "k"), "transfer b a"),
			append(writes(2, "other"), "transfer b c"),
		},
	}
	for written := range 5 { // the leader is behind, level and ahead
		forks[fmt.Sprint(written, " writes instead of 4")] = fork{writes(4, "k"), writes(written, "other")}
	}

	for name, f := range forks {
		for _, reads := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", reads=", reads), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					e := newEnv(t)
					e.runAll("start 3", "campaign a", "observe o")
					_, err := e.running("o").Session(t.Context()) // so that it stays registered
					e.check(err)

					e.runAll("propose a k old", "backup b", "crash c", "transfer a b")
					e.runAll(f.lost...)
					e.runAll("crash a b", "partition o", "rollback b", "restart b c", "campaign b")
					e.runAll(f.written...)

					if reads {
						e.run("read o k")
					}
					if out := e.run("heal"); reads && out != "read o k: diverged\n" {
						t.Errorf("%s%s", out, e.run("state"))
					}
					if s := e.running("o").Status(); s.State != "halted" || !strings.Contains(s.Problem, "rolled back") {
						t.Errorf("the observer's problem is %q\n%s", s.Problem, e.run("state"))
					}
				})
			})
		}
	}
}

// An observer whose state ends with a snapshot has no entry to compare. It continues all the same.
func TestObserverReconnectsAfterSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnv(t)
		e.runAll("start 3", "campaign a", "observe o")
		_, err := e.running("o").Session(t.Context()) // so that it need not register again
		e.check(err)
		e.runAll("partition o", "propose a k 1", "fill a", "heal")

		o := e.running("o").role.(*observer)
		e.check(o.call(t.Context(), func() {
			if len(o.tail.entries) > 0 {
				t.Error("the state ends with an entry")
			}
		}))

		e.runAll("partition o", "heal")
		if out := e.run("read o k"); out != "read o k: \"1\"\n" {
			t.Errorf("%s%s", out, e.run("state"))
		}
	})
}

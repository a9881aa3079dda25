package compat

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
)

// The release whose state directories are migrated. testdata/make-state-0.2.0 describes its cluster.
const (
	migratedRelease = "0.2.0"
	migratedCommit  = "80653fb"
	migratedDir     = "../../testdata/" + migratedRelease
)

var oldNodes = []string{"alpha", "bravo", "charlie", "delta"}

// TestMigration starts each majority of the old cluster, and then the other nodes.
func TestMigration(t *testing.T) {
	long.Test(t)
	for _, first := range [][]string{{"alpha", "bravo"}, {"charlie", "alpha"}, {"delta", "charlie", "bravo"}} {
		t.Run(strings.Join(first, "+"), func(t *testing.T) {
			s, want := unpack(t, migratedDir)
			want.Limits = map[string]uint64{"history_bytes": 32 << 20, "state_bytes": 1 << 30}

			var stops []func()
			for _, name := range first {
				stops = append(stops, s.startAgent(name))
			}
			s.checkState(first[0], want)

			for _, name := range oldNodes {
				if !slices.Contains(first, name) {
					stops = append(stops, s.startAgent(name))
				}
			}
			s.checkMigrated(want)
			s.checkTokensGrow("early", want) // the sessions of the holders have ended
			s.checkTokensGrow("late", want)
			s.await("status")

			for _, stop := range stops {
				stop()
			}
			for _, name := range oldNodes {
				s.startAgent(name)
			}
			s.checkMigrated(want)
		})
	}
}

func (s *shell) checkMigrated(want expected) {
	s.t.Helper()
	for _, name := range oldNodes {
		s.checkState(name, want)
		for event, revision := range want.Events {
			if got := decode[uint64](s.t, s.await("watch", event, "--rev", "1", "--api", s.api(name))); got != revision {
				s.t.Errorf("%s has the event %s at revision %d, want %d", name, event, got, revision)
			}
		}
		readFile(s.t, filepath.Join(s.dir, name, "identity.json.0.2.0"))
	}
	s.checkNoRepair(oldNodes...)
}

// TestMigrationInDefaultDirectory: 0.2.0 kept the state in $STATE_DIRECTORY/NAME. delta has lost its
// directory, and joins as a new member.
func TestMigrationInDefaultDirectory(t *testing.T) {
	long.Test(t)
	s, want := unpack(t, migratedDir, "peers.json", "key", "alpha", "bravo", "charlie")
	s.env = []string{"STATE_DIRECTORY=" + s.dir}

	for range 2 {
		var stops []func()
		for _, name := range oldNodes {
			stops = append(stops, s.start("agent", "--name", name, "--peers", "peers.json", "--http", "off"))
		}
		for _, dir := range []string{"alpha", "bravo", "charlie", "kith/delta"} {
			s.checkState(dir, want)
		}
		s.checkNoRepair(nodes...)

		for _, stop := range stops {
			stop()
		}
	}
}

func TestMigrationOfSingleNode(t *testing.T) {
	s, want := unpack(t, migratedDir, "peers.json", "alone", "solo")
	for range 2 {
		stop := s.start("agent", "--name", "solo", "--peers", "alone/peers.json", "--dir", "solo", "--http", "off")
		s.checkState("solo", expected{Keys: want.SoloKeys})
		stop()
	}
}

// TestRecoverWithoutMigration begins a new cluster with a directory that no later release has opened.
func TestRecoverWithoutMigration(t *testing.T) {
	s, want := unpack(t, migratedDir, "peers.json", "key", "alpha")
	s.kith("recover", "--dir", "alpha", "--yes")
	s.startAgent("alpha")

	s.checkState("alpha", want)
	s.checkTokensGrow("late", want)
}

// TestOldAndNewNodes upgrades one node while the others still run the real program of 0.2.0.
func TestOldAndNewNodes(t *testing.T) {
	long.Test(t)
	const reason = "runs kith 0.2.0"
	needOldProgram(t)
	s, want := unpack(t, migratedDir)

	stops := map[string]func(){}
	for _, name := range nodes {
		stops[name] = s.startOldAgent(name)
	}
	s.awaitOutput("acknowledged", "kith-0.2.0", "get", "last", "--api", s.oldAPI("charlie"))

	_, err := s.try("kith", "agent", "--name", "charlie", "--peers", "peers.json", "--dir", "charlie", "--http", "off")
	if err == nil || !strings.Contains(err.Error(), "is in use") {
		t.Errorf("a node on the directory of a running one: %v", err)
	}

	stops["charlie"]()
	stops["charlie"] = s.startAgent("charlie")
	s.awaitOutput(reason, "kith", "status", "--api", s.api("charlie"))
	s.awaitOutput(reason, "kith", "doctor", "--api", s.api("charlie"))
	s.awaitOutput("alpha "+reason, "kith-0.2.0", "status", "--api", s.oldAPI("alpha"))

	// What the old majority writes meanwhile is not lost.
	s.awaitOutput("", "kith-0.2.0", "set", "meanwhile", "written", "--api", s.oldAPI("alpha"))
	want.Keys = decode[[]entry](t, s.awaitOutput("meanwhile", "kith-0.2.0", "ls", "--long", "--json", "--api", s.oldAPI("alpha")))
	stops["alpha"]()
	stops["bravo"]()
	stops["alpha"] = s.startAgent("alpha")
	s.checkState("charlie", want)
	stops["alpha"]()
	stops["charlie"]()

	// The old program does not serve a migrated directory, and leaves it intact.
	stop := s.startOldAgent("alpha")
	s.awaitOutput("a newer release wrote it", "kith-0.2.0", "status", "--api", s.oldAPI("alpha"))
	if out, err := s.try("kith-0.2.0", "get", "last", "--stale", "--api", s.oldAPI("alpha")); err == nil {
		t.Errorf("the old program read %q", out)
	}
	stop()

	for _, name := range nodes {
		s.startAgent(name)
	}
	for _, name := range nodes {
		s.checkState(name, want)
	}
	s.checkNoRepair(nodes...)
}

// TestNoSecondClusterBesideOldNode: all voters start with empty directories while the learner still
// runs 0.2.0 and has state.
func TestNoSecondClusterBesideOldNode(t *testing.T) {
	needOldProgram(t)
	s, _ := unpack(t, migratedDir, "peers.json", "key", "delta")
	s.startOldAgent("delta")
	s.awaitOutput("delta", "kith-0.2.0", "status", "--api", s.oldAPI("delta"))

	for _, name := range nodes {
		s.startAgent(name)
	}
	out := s.awaitOutput("may belong to a cluster", "kith", "status", "--json")
	if state := decode[struct{ Consensus struct{ State string } }](t, out).Consensus.State; state != "bootstrapping" {
		t.Errorf("alpha is %s", state)
	}
}

// buildOldProgram builds kith-0.2.0 from the git history.
var buildOldProgram = sync.OnceValue(func() error { return buildCommit(migratedCommit, "kith-0.2.0") })

func needOldProgram(t *testing.T) {
	t.Helper()
	if exec.Command("git", "-C", *source, "cat-file", "-e", migratedCommit).Run() != nil {
		t.Skipf("the git history does not have %s", migratedCommit)
	}
	if err := buildOldProgram(); err != nil {
		t.Fatal(err)
	}
}

// startOldAgent is startAgent for release 0.2.0.
func (s *shell) startOldAgent(name string) (stop func()) {
	s.t.Helper()
	return s.startProgram("kith-0.2.0", "agent", "--name", name, "--peers", "peers.json", "--dir", name, "--http", s.oldAPI(name))
}

// oldAPI returns the address of an agent that startOldAgent has started.
func (s *shell) oldAPI(name string) string {
	return fmt.Sprint("127.0.0.1:", 9411+slices.Index(oldNodes, name))
}

// awaitOutput runs a program until its standard output contains text, whatever its exit code, and
// returns the output.
func (s *shell) awaitOutput(text, program string, args ...string) (out string) {
	s.t.Helper()
	poll(s.t, func() (err error) {
		if out, err = s.try(program, args...); out == "" || !strings.Contains(out, text) {
			return fmt.Errorf("%s %v printed %q (%v), want %q", program, args, out, err, text)
		}
		return nil
	})
	return out
}

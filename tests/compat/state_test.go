package compat

import (
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// nodes are the members of the cluster that testdata/make-state runs. The last one was killed.
var nodes = []string{"alpha", "bravo", "charlie"}

// expected is the state of that cluster, as the release reported it.
type expected struct {
	Keys   []entry
	Limits map[string]uint64
	Tokens map[string]uint64   // of the holder of each lock
	Shards map[string]shardSet // by name; from release 0.4.0 on

	// From release 0.12.0 on, these are the cluster's edited list, and the argument of testdata/stored.
	Peers   peersList
	EventID string `json:"event_id"`

	// From release 0.13.0 on, these are the member whose removal waits, and the group "db".
	Leaving string
	Group   group

	// Only release 0.2.0 has these, and it has no Limits.
	Events   map[string]uint64
	SoloKeys []entry `json:"solo_keys"`
}

// peersList is the reply to GET /peers.
type peersList struct {
	Replicas []struct {
		Name, Zone string
		PID, Port  int
	}
}

// group is the output of "kith explain group NAME".
type group struct {
	Slots []struct {
		Name      string
		Token     uint64
		LeadToken uint64 `json:"lead_token"`
	}
}

// shardSet is the output of "kith shards NAME".
type shardSet struct {
	Count  int
	Shards []struct {
		Index int
		Owner string
		Token uint64
	}
}

// entry is a key in the output of "kith ls --long".
type entry struct {
	Key               string
	Value             any // a string, or an object for binary data
	Revision, Created uint64
	TTL               int64 `json:"ttl_ms"`
}

// rollingReleases runs a subtest for each release whose state needs no migration.
func rollingReleases(t *testing.T, test func(t *testing.T, dir string)) {
	t.Helper()
	releases(t, func(t *testing.T, dir string) {
		if filepath.Base(dir) == migratedRelease {
			t.Skip("see migrate_test.go")
		}
		test(t, dir)
	})
}

// TestStateOpens starts the current program on the state directories of each release.
func TestStateOpens(t *testing.T) {
	long.Test(t)
	rollingReleases(t, func(t *testing.T, dir string) {
		s, want := unpack(t, dir)

		// alpha and charlie are a majority only if the log of the killed node opens, too.
		stopAlpha, stopCharlie := s.startAgent("alpha"), s.startAgent("charlie")
		s.checkState("charlie", want)
		s.checkCounts("charlie")
		stopBravo := s.startAgent("bravo")
		for _, name := range nodes {
			s.checkState(name, want)
			s.checkHolders(name, want)
		}
		s.checkNoRepair(nodes...)
		s.checkTokensGrow("other", want)

		// The directories now have records of both versions.
		for _, stop := range []func(){stopAlpha, stopBravo, stopCharlie} {
			stop()
		}
		for _, name := range nodes {
			s.startAgent(name)
		}
		for _, name := range nodes {
			s.checkState(name, want)
			s.checkList(name, want)
		}
		s.checkNoRepair(nodes...)
		s.checkProgramData(want)
	})
}

// TestStateRecovers begins a new cluster with one state directory of each release.
func TestStateRecovers(t *testing.T) {
	rollingReleases(t, func(t *testing.T, dir string) {
		s, want := unpack(t, dir)
		s.kith("recover", "--dir", "alpha", "--yes")
		s.startAgent("alpha")

		s.checkState("alpha", want)
		s.checkTokensGrow("late", want)
		s.checkProgramData(want)
	})
}

// TestBackupRestores begins a new cluster with the backup of each release.
func TestBackupRestores(t *testing.T) {
	rollingReleases(t, func(t *testing.T, dir string) {
		s, want := unpack(t, dir, "peers.json", "key")
		backup := absolute(t, filepath.Join(dir, "backup"))
		s.kith("backup", "--verify", backup)
		s.kith("restore", backup, "--dir", "alpha", "--name", "alpha", "--yes")
		for _, name := range nodes {
			s.startAgent(name)
		}

		for _, name := range nodes {
			s.checkState(name, want)
		}
		s.checkTokensGrow("late", want)
		s.checkProgramData(want)
	})
}

// unpack extracts the named files of a release's cluster, or all, and waits until the ports of the
// cluster are free.
func unpack(t *testing.T, dir string, files ...string) (*shell, expected) {
	t.Helper()
	s := newShell(t)
	args := append([]string{"-xzof", filepath.Join(dir, "cluster.tar.gz"), "-C", s.dir}, files...)
	process.Run(t, exec.Command("tar", args...))

	list := decode[struct{ Replicas []struct{ Port int } }](t, readFile(t, filepath.Join(s.dir, "peers.json")))
	for _, peer := range list.Replicas {
		wait.NoError(t, func() error { return checkFree(peer.Port) })
	}

	want := decode[expected](t, readFile(t, filepath.Join(dir, "expected.json")))
	if len(want.Keys) == 0 || len(want.Limits)+len(want.Events) == 0 || len(want.Tokens) == 0 {
		t.Fatalf("expected.json is incomplete: %+v", want)
	}
	return s, want
}

func absolute(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(path)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// checkState compares the keys and limits of a node with those of the release.
func (s *shell) checkState(node string, want expected) {
	s.t.Helper()
	keys := decode[[]entry](s.t, s.await("ls", "--long", "--json", "--api", s.api(node)))
	isCount := func(e entry) bool { return strings.HasPrefix(e.Key, "kith/peers/") } // the leader rewrites these keys
	keys, want.Keys = slices.DeleteFunc(keys, isCount), slices.DeleteFunc(slices.Clone(want.Keys), isCount)
	if len(keys) != len(want.Keys) {
		s.t.Fatalf("%s has the keys %+v, want %+v", node, keys, want.Keys)
	}
	for i, got := range keys {
		// Time passes only while the cluster runs.
		if used := time.Duration(want.Keys[i].TTL-got.TTL) * time.Millisecond; used.Abs() < time.Hour {
			got.TTL = want.Keys[i].TTL
		}
		if !reflect.DeepEqual(got, want.Keys[i]) || (keys[i].TTL == 0) != (got.TTL == 0) {
			s.t.Errorf("%s has %+v, want %+v", node, keys[i], want.Keys[i])
		}
	}

	limits := decode[map[string]uint64](s.t, s.await("limits", "--json", "--api", s.api(node)))
	for name, value := range want.Limits {
		if limits[name] != value {
			s.t.Errorf("%s has the limit %s=%d, want %d", node, name, limits[name], value)
		}
	}
}

// checkCounts checks that a counter works, which needs feature level 6. It leaves no key behind.
func (s *shell) checkCounts(node string) {
	s.t.Helper()
	if sum := s.kith("add", "counter", "--api", s.api(node)); strings.TrimSpace(sum) != "1" {
		s.t.Errorf("the first add at %s gives %q", node, sum)
	}
	s.kith("rm", "counter", "--api", s.api(node))
}

// checkList checks that the edits of the list have lasted.
func (s *shell) checkList(node string, want expected) {
	s.t.Helper()
	if len(want.Peers.Replicas) == 0 {
		return
	}

	need.Program(s.t, "curl", "curl")
	socket := strings.TrimPrefix(s.api(node), "unix:")
	curl := exec.Command("curl", "--silent", "--fail", "--unix-socket", socket, "http://localhost/peers?agreed=true")
	got := decode[peersList](s.t, process.Run(s.t, curl))
	if !reflect.DeepEqual(got, want.Peers) {
		s.t.Errorf("%s has the list %+v, want %+v", node, got, want.Peers)
	}
	if want.Leaving != "" && !strings.Contains(s.await("get", "kith/peers/pending", "--api", s.api(node)), want.Leaving) {
		s.t.Errorf("%s has forgotten that the removal of %s waits", node, want.Leaving)
	}
}

// checkProgramData reads the journal, the hub and the jobs that testdata/stored has written. A browser
// with an old ID gets the later events or a reload, and never a gap.
func (s *shell) checkProgramData(want expected) {
	s.t.Helper()
	if want.EventID == "" {
		return
	}

	buildMain(s.t, "stored", *source, "stored")
	got, err := s.try("stored", "read", want.EventID)
	if err != nil || got != "1 2 1\nsecond\nthird\nnew\n" && got != "1 2 1\nreload\nnew\n" {
		s.t.Errorf("the program prints %q, %v", got, err)
	}

	// Releases have jobs from 0.14.0 on.
	if slices.ContainsFunc(want.Keys, func(e entry) bool { return strings.HasPrefix(e.Key, "kith/jobs/") }) {
		const states = "succeeded true\ncanceled true\nset-aside true\nwaiting true\ndelayed true\n"
		const runs = "ran waiting\nran delayed\nran without an ID\nran set-aside\n"
		if got, err := s.try("stored", "jobs"); err != nil || got != states+runs {
			s.t.Errorf("for its jobs, the program prints %q, %v", got, err)
		}
	}
}

// checkHolders checks that the clients of the release still hold their locks, their shards and their
// positions in the group.
func (s *shell) checkHolders(node string, want expected) {
	s.t.Helper()
	type slot struct {
		Name  string
		Token uint64
	}

	for lock, token := range want.Tokens {
		got := decode[struct{ Slots []slot }](s.t, s.await("explain", "lock", lock, "--json", "--api", s.api(node)))
		if holder := (slot{"holder-of-" + lock, token}); len(got.Slots) != 1 || got.Slots[0] != holder {
			s.t.Errorf("%s has %+v in the lock %s, want %+v", node, got.Slots, lock, holder)
		}
	}

	if len(want.Group.Slots) > 0 {
		got := decode[group](s.t, s.await("explain", "group", "db", "--json", "--api", s.api(node)))
		if !reflect.DeepEqual(got, want.Group) {
			s.t.Errorf("%s has the group %+v, want %+v", node, got, want.Group)
		}
	}

	for name, set := range want.Shards {
		got := decode[shardSet](s.t, s.await("shards", name, "--json", "--api", s.api(node)))
		if len(set.Shards) == 0 || !reflect.DeepEqual(got, set) {
			s.t.Errorf("%s has the shards %+v in the set %s, want %+v", node, got, name, set)
		}
	}
}

// checkTokensGrow acquires a lock, which must be free, and checks that its token is new.
func (s *shell) checkTokensGrow(lock string, want expected) {
	s.t.Helper()
	token := decode[uint64](s.t, s.await("lock", "--try", lock, "sh", "-c", "echo $KITH_TOKEN"))

	for name, old := range want.Tokens {
		if token <= old {
			s.t.Errorf("the new token %d is not above the token %d of %s", token, old, name)
		}
	}
	for _, key := range want.Keys {
		if token <= key.Revision {
			s.t.Errorf("the new token %d is not above the revision of %+v", token, key)
		}
	}
}

// checkNoRepair checks that each node is still the member that it was. A node that cannot read its
// directory joins as a new member and copies the state from the others, which would hide the fault.
// The names are in the order of their Raft IDs.
func (s *shell) checkNoRepair(names ...string) {
	s.t.Helper()
	type status struct {
		Consensus struct {
			RaftID int `json:"raft_id"`
		}
	}

	for i, name := range names {
		out, _ := s.try("kith", "status", "--json", "--api", s.api(name)) // problems cause an exit code
		if id := decode[status](s.t, out).Consensus.RaftID; id != i+1 {
			s.t.Errorf("%s has the Raft ID %d, want %d", name, id, i+1)
		}
	}
}

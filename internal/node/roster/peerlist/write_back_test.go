package peerlist

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/peers"
)

// fakeCluster has a list, and a leader that is another node. Its other methods must not be called.
type fakeCluster struct {
	Cluster
	list     *peers.Peers
	revision uint64
}

func (c *fakeCluster) AgreedPeers() (*peers.Peers, uint64) { return c.list.Clone(), c.revision }
func (c *fakeCluster) MemberPeers() *peers.Peers           { return c.list }
func (c *fakeCluster) Leader() string                      { return "b" }

func (c *fakeCluster) set(list *peers.Peers) { c.list, c.revision = list, c.revision+1 }

// startWriter starts the node a, which writes the agreed list to the file peers.json in dir.
func startWriter(t *testing.T, cluster Cluster, dir string) *Reconciler {
	t.Helper()
	accept := func(*peers.Peers) error { return nil }
	r, err := NewReconciler(cluster, disk.System{}, dir, slog.New(slog.DiscardHandler), accept, accept)
	must(t, err)

	path := filepath.Join(dir, "peers.json")
	list, err := peers.LoadFrom(path)
	must(t, err)
	r.Describe(listOf("a").Peers[0], Source{Path: path})
	r.WriteBack(path)
	must(t, r.Edit(list))
	return r
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wantFile lets a node follow the cluster, and checks the names in its file.
func wantFile(t *testing.T, r *Reconciler, want string) {
	t.Helper()
	r.follow(t.Context())
	list, err := peers.LoadFrom(r.file)
	must(t, err)
	if got := strings.Join(namesOf(list.Peers), " "); got != want {
		t.Fatalf("the file has %q, want %q", got, want)
	}
}

// leaderless is a cluster in which the node knows no leader.
type leaderless struct{ *fakeCluster }

func (leaderless) Leader() string { return "" }

// A later start with WritePeers would write stored placeholders to the peers file.
func TestAwayNodeKeepsStoredAddresses(t *testing.T) {
	dir, list := t.TempDir(), listOf("a b c")
	must(t, Base{Read: list, Agreed: list}.Save(disk.System{}, dir))

	accept := func(*peers.Peers) error { return nil }
	r, err := NewReconciler(leaderless{&fakeCluster{list: list, revision: 1}}, disk.System{}, dir, slog.New(slog.DiscardHandler), accept, accept)
	must(t, err)
	r.Describe(list.Peers[0], Source{})
	r.StartWithoutList([]string{"new:7000"}, true)
	must(t, r.Adopt(HideOthers(list, "a")))
	r.follow(t.Context())

	base, err := LoadBase(disk.System{}, dir)
	must(t, err)
	if !Same(base.Read, list) {
		t.Errorf("the stored list differs: %v", list.Diff(base.Read))
	}
}

func TestWriteBack(t *testing.T) {
	const entries = `[{"pid": 2, "name": "b", "ip_address": "10.0.0.2", "port": 6000, "rack": 7},
		{"pid": 1, "name": "a", "ip_address": "10.0.0.1", "port": 6000}]`

	for text, keeps := range map[string][]string{
		`{"colour": "blue", "info": {"num_replicas": 2}, "replicas": ` + entries + `}`: {`"colour": "blue"`, `"num_replicas": 3`},
		entries: {"[\n  {"},
	} {
		dir := t.TempDir()
		path := filepath.Join(dir, "peers.json")
		must(t, os.WriteFile(path, []byte(text), 0o600))
		first, err := peers.LoadFrom(path)
		must(t, err)
		cluster := &fakeCluster{list: first, revision: 1}
		r := startWriter(t, cluster, dir)
		wantFile(t, r, "b a")

		next := first.Clone()
		must(t, next.Add(listOf("c").Peers[0]))
		if cluster.set(next); !r.report(cluster.revision).Behind {
			t.Error("the file counts before it has the change")
		}
		if wantFile(t, r, "b a c"); r.report(cluster.revision).Behind {
			t.Error("the file does not count")
		}

		written, err := os.ReadFile(path)
		must(t, err)
		for _, part := range append(keeps, `"rack": 7`) {
			if !strings.Contains(string(written), part) {
				t.Errorf("%q is missing:\n%s", part, written)
			}
		}
	}
}

// An edit that waits for further voters survives the writes of the node, and its restarts.
func TestWriteBackKeepsPendingEdit(t *testing.T) {
	dir, cluster := t.TempDir(), &fakeCluster{list: listOf("a b c"), revision: 1}
	must(t, cluster.list.Dump(filepath.Join(dir, "peers.json")))
	r := startWriter(t, cluster, dir)
	wantFile(t, r, "a b c")

	must(t, listOf("a b e").Dump(r.file))
	cluster.set(listOf("a b c d"))
	wantFile(t, r, "a b e d")

	cluster.set(listOf("a c d"))
	r = startWriter(t, cluster, dir)
	wantFile(t, r, "a e d")

	cluster.set(listOf("c d")) // the node would not find itself at its next start
	wantFile(t, r, "a e d")
}

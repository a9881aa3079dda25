package peerlist

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/storage/disk"
	"github.com/kith-go/kith/peers"
)

// fakeCluster is a cluster of one that agrees at once.
type fakeCluster struct {
	mu       sync.Mutex
	list     *peers.Peers
	revision uint64
	history  map[uint64]*peers.Peers
}

func (c *fakeCluster) PeersHistory(uint64) map[uint64]*peers.Peers {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.history)
}

func (c *fakeCluster) MemberPeers() *peers.Peers { return nil }

func (c *fakeCluster) Voters() ([]string, map[string]bool) { return nil, nil }

func (c *fakeCluster) AskOpinion(context.Context, *peers.Peer) *Opinion { return nil }

func (c *fakeCluster) Barrier(context.Context) error { return nil }

func (c *fakeCluster) AgreedPeers() (*peers.Peers, uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.list.Clone(), c.revision
}

func (c *fakeCluster) ProposePeers(_ context.Context, list *peers.Peers, revision uint64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if revision != c.revision {
		return ErrListChanged
	}
	c.list, c.revision = list.Clone(), revision+1
	if c.history == nil {
		c.history = make(map[uint64]*peers.Peers)
	}
	c.history[c.revision] = list.Clone()
	return nil
}

func (c *fakeCluster) WatchPeers() (<-chan uint64, func()) { return nil, func() {} }

func (c *fakeCluster) Releases() map[string]string { return nil }

func (c *fakeCluster) Removals() map[string]state.Removal { return nil }

func (c *fakeCluster) SetRemoval(context.Context, string, state.Removal) error { return nil }

func (c *fakeCluster) DeleteRemoval(context.Context, string) error { return nil }

func (c *fakeCluster) OnRemoval(func()) func() { return func() {} }

// follower is a node that writes the agreed list to its file.
type follower struct {
	*Reconciler
	t    *testing.T
	path string
	// meanwhile, if not nil, is called between reading and writing the file.
	meanwhile func()
}

func startFollower(t *testing.T, cluster Cluster, dir string) *follower {
	t.Helper()
	f := &follower{t: t, path: filepath.Join(dir, "peers.json")}
	r, err := NewReconciler(cluster, disk.System{}, dir, slog.New(slog.DiscardHandler), func(*peers.Peers) error {
		if f.meanwhile != nil {
			f.meanwhile()
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	f.Reconciler = r
	f.WriteBack(f.path, "a")
	f.read()
	return f
}

// read does what a node does when its file has changed.
func (f *follower) read() {
	f.t.Helper()
	list, err := peers.LoadFrom(f.path)
	if err == nil {
		err = f.Edit(list)
	}
	if err == nil {
		err = f.reconcile(f.t.Context())
	}
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *follower) names() string { return namesIn(f.t, f.path) }

func namesIn(t *testing.T, path string) string {
	t.Helper()
	list, err := peers.LoadFrom(path)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, p := range list.Peers {
		names = append(names, p.Name)
	}
	return strings.Join(names, " ")
}

const fileOfTwo = `{"colour": "blue", "info": {"num_replicas": 2}, "replicas": [
	{"pid": 2, "name": "b", "ip_address": "10.0.0.2", "port": 1, "rack": 7},
	{"pid": 1, "name": "a", "ip_address": "10.0.0.1", "port": 1}]}`

// The file follows the agreed list and keeps its order, its mode and what kith does not know. Edits of the file still apply.
func TestWriteBack(t *testing.T) {
	dir, cluster := t.TempDir(), &fakeCluster{}
	path := filepath.Join(dir, "peers.json")
	if err := os.WriteFile(path, []byte(fileOfTwo), 0o640); err != nil {
		t.Fatal(err)
	}
	node := startFollower(t, cluster, dir)

	edit := func(fn func(*peers.Peers) error) {
		t.Helper()
		list, revision := cluster.AgreedPeers()
		if err := fn(list); err != nil {
			t.Fatal(err)
		}
		if err := cluster.ProposePeers(t.Context(), list, revision); err != nil {
			t.Fatal(err)
		}
	}
	add := func(name string, pid uint32) func(*peers.Peers) error {
		return func(list *peers.Peers) error {
			return list.Add(&peers.Peer{Name: name, PID: pid, IPAddr: "10.0.1.1", Port: uint16(pid)})
		}
	}
	edit(add("c", 3))
	if err := node.reconcile(t.Context()); err != nil {
		t.Fatal(err)
	}
	text, _ := os.ReadFile(path)
	info, _ := os.Stat(path)
	if node.names() != "b a c" || info.Mode().Perm() != 0o640 {
		t.Errorf("the file has %q, %v", node.names(), info.Mode())
	}
	for _, part := range []string{`"colour": "blue"`, `"rack": 7`, `"num_replicas": 3`} {
		if !strings.Contains(string(text), part) {
			t.Errorf("%s is missing:\n%s", part, text)
		}
	}

	// The file is edited while this node writes it. Neither edit is lost.
	edit(add("d", 4))
	node.meanwhile = func() {
		file, _ := peers.LoadFrom(path)
		if err := file.Remove("b"); err != nil {
			t.Fatal(err)
		}
		if err := file.Dump(path); err != nil {
			t.Fatal(err)
		}
	}
	if err := node.reconcile(t.Context()); err != nil || node.names() != "a c" {
		t.Errorf("an edit was overwritten: %q, %v", node.names(), err)
	}
	node.meanwhile = nil
	node.read()
	if list, _ := cluster.AgreedPeers(); node.names() != "a c d" || len(list.Peers) != 3 {
		t.Errorf("the file has %q, the list %v", node.names(), list.Peers)
	}

	// A list without this node is not written: it would not find itself the next time.
	edit(func(list *peers.Peers) error { return list.Remove("a") })
	if err := node.reconcile(t.Context()); err != nil || node.names() != "a c d" {
		t.Errorf("the file has %q, %v", node.names(), err)
	}
}

// A node stops between the two writes of a write-back. Whichever content the file has, it is no edit (S18).
func TestCrashDuringWriteBack(t *testing.T) {
	for _, written := range []bool{false, true} {
		dir := t.TempDir()
		before, next, agreed := listOf(t, "a/1 b/2"), listOf(t, "a/1 c/3"), listOf(t, "a/1 d/4")
		if err := (Base{Read: before, Writing: next}).Save(disk.System{}, dir); err != nil {
			t.Fatal(err)
		}
		file := before
		if written {
			file = next
		}
		if err := file.Dump(filepath.Join(dir, "peers.json")); err != nil {
			t.Fatal(err)
		}
		cluster := &fakeCluster{list: agreed, revision: 7}
		node := startFollower(t, cluster, dir)
		if list, revision := cluster.AgreedPeers(); revision != 7 || node.names() != "a d" {
			t.Errorf("written %v: the cluster has %v, the file %q", written, list.Peers, node.names())
		}
	}
}

// startEditor returns the reconciler of a node whose file has the given content, and that follows the cluster's list.
func startEditor(t *testing.T, cluster Cluster, dir, content string) *Reconciler {
	t.Helper()
	r, err := NewReconciler(cluster, disk.System{}, dir, slog.New(slog.DiscardHandler), func(*peers.Peers) error { return nil })
	if err == nil {
		err = r.Edit(listOf(t, content))
	}
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// TestOldFileChangesNothing: a node that starts with an old, unchanged file does not undo what others have changed (S18).
func TestOldFileChangesNothing(t *testing.T) {
	cluster, dir := &fakeCluster{list: listOf(t, "a/1 b/2"), revision: 1}, t.TempDir()
	if err := startEditor(t, cluster, dir, "a/1 b/2").reconcile(t.Context()); err != nil {
		t.Fatal(err)
	}
	cluster.list, cluster.revision = listOf(t, "a/1 c/3"), 2
	if err := startEditor(t, cluster, dir, "a/1 b/2").reconcile(t.Context()); err != nil {
		t.Fatal(err)
	}
	if list, revision := cluster.AgreedPeers(); revision != 2 {
		t.Errorf("the list is now %v", list.Peers)
	}
}

// TestEditsThatCollide: two nodes add different peers with one PID. The second edit has no effect, and the node says so until the file is
// corrected.
func TestEditsThatCollide(t *testing.T) {
	cluster := &fakeCluster{list: listOf(t, "a/1 b/2"), revision: 1}
	dir := t.TempDir()
	a, b := startEditor(t, cluster, "", "a/1 b/2"), startEditor(t, cluster, dir, "a/1 b/2")
	reconcile := func(r *Reconciler, content string) {
		t.Helper()
		err := r.Edit(listOf(t, content))
		for range 3 {
			if err == nil {
				err = r.reconcile(t.Context())
			}
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	reconcile(a, "a/1 b/2 c/3")
	reconcile(b, "a/1 b/2 d/3")
	if list, _ := cluster.AgreedPeers(); !list.Diff(listOf(t, "a/1 b/2 c/3")).Empty() {
		t.Errorf("the list is %v", list.Peers)
	}
	b = startEditor(t, cluster, dir, "a/1 b/2 d/3") // after a restart
	reconcile(b, "a/1 b/2 d/3")
	if c := b.Conflicts(); len(c) != 1 || !strings.Contains(c[0].String(), `"d" (pid 3)`) {
		t.Errorf("the conflicts are %v", c)
	}
	reconcile(b, "a/1 b/2 d/4")
	if list, _ := cluster.AgreedPeers(); len(b.Conflicts()) != 0 || !list.Diff(listOf(t, "a/1 b/2 c/3 d/4")).Empty() {
		t.Errorf("the list is %v, the conflicts are %v", list.Peers, b.Conflicts())
	}
}

// TestUnusableEdit: a list that this node cannot use is not proposed to the others, and apply may ask for the conflicts.
func TestUnusableEdit(t *testing.T) {
	cluster, path := &fakeCluster{list: listOf(t, "a/1"), revision: 1}, filepath.Join(t.TempDir(), "peers.json")
	var r *Reconciler
	apply := func(list *peers.Peers) error {
		r.Conflicts()
		if list.Info["cluster"] == "no name" {
			return errors.New("invalid name")
		}
		return nil
	}
	r, err := NewReconciler(cluster, disk.System{}, "", slog.New(slog.DiscardHandler), apply)
	if err != nil {
		t.Fatal(err)
	}
	r.WriteBack(path, "a")
	if err := r.Edit(listOf(t, "a/1")); err != nil {
		t.Fatal(err)
	}
	edited := listOf(t, "a/1")
	edited.Info = map[string]any{"cluster": "no name"}
	if err := edited.Dump(path); err != nil {
		t.Fatal(err)
	}
	if err := r.reconcile(t.Context()); err != nil {
		t.Fatal(err)
	}
	if list, revision := cluster.AgreedPeers(); revision != 1 {
		t.Errorf("the list is now %v", list)
	}
}

// lostReply is a cluster whose replies do not arrive.
type lostReply struct{ *fakeCluster }

func (c lostReply) ProposePeers(ctx context.Context, list *peers.Peers, revision uint64) error {
	_ = c.fakeCluster.ProposePeers(ctx, list, revision)
	return context.DeadlineExceeded
}

// TestCrashDuringProposal: an edit that is taken back while its result is unknown has no effect in the end.
func TestCrashDuringProposal(t *testing.T) {
	for name, committed := range map[string]bool{"committed": true, "not committed": false} {
		cluster, dir := &fakeCluster{list: listOf(t, "a/1 b/2"), revision: 1}, t.TempDir()
		r := startEditor(t, lostReply{cluster}, dir, "a/1 b/2")
		if err := r.Edit(listOf(t, "a/1")); err != nil {
			t.Fatal(err)
		}
		if err := r.reconcile(t.Context()); err == nil {
			t.Fatal("the result is known")
		}
		if !committed {
			cluster.list = listOf(t, "a/1 b/2")
		}
		r = startEditor(t, cluster, dir, "a/1 b/2") // after a crash
		if err := r.reconcile(t.Context()); err != nil {
			t.Fatal(err)
		}
		if list, _ := cluster.AgreedPeers(); !list.Diff(listOf(t, "a/1 b/2")).Empty() {
			t.Errorf("%s: the list is %v", name, list.Peers)
		}
	}
}

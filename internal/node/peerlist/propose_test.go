package peerlist

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/storage/disk"
	"github.com/kith-go/kith/internal/testutil/bubble"
	"github.com/kith-go/kith/peers"
)

// startWithTwo returns a node that writes its file, in a cluster that has agreed on the peers a and b.
func startWithTwo(t *testing.T, dir string) (*follower, *fakeCluster) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, "peers.json"), []byte(fileOfTwo), 0o600); err != nil {
		t.Fatal(err)
	}
	cluster := new(fakeCluster)
	return startFollower(t, cluster, dir), cluster
}

// change changes the agreed list elsewhere.
func (c *fakeCluster) change(t *testing.T, edit func(*peers.Peers) error) {
	t.Helper()
	list, revision := c.AgreedPeers()
	if err := edit(list); err != nil {
		t.Fatal(err)
	}
	if err := c.ProposePeers(t.Context(), list, revision); err != nil {
		t.Fatal(err)
	}
}

func move(name, ip string) func(*peers.Peers) error {
	return func(l *peers.Peers) error { return l.Update(name, func(p *peers.Peer) { p.IPAddr = ip }) }
}

func (c *fakeCluster) address(name string) string {
	list, _ := c.AgreedPeers()
	if p, err := list.Get(name); err == nil {
		return p.IPAddr
	}
	return ""
}

// Behind a gap in the history, an edit of the node's own entry applies. Another one is reported, and stays in the file.
func TestEditsBehindGap(t *testing.T) {
	node, cluster := startWithTwo(t, t.TempDir())
	node.Describe("a", nil)
	for _, description := range []string{"one", "two"} {
		cluster.change(t, func(l *peers.Peers) error {
			l.Info["note"] = description
			return nil
		})
	}
	clear(cluster.history)

	list, err := peers.LoadFrom(node.path)
	if err != nil || move("a", "10.0.0.8")(list) != nil || move("b", "10.0.0.9")(list) != nil || list.Dump(node.path) != nil {
		t.Fatal("cannot edit the file: ", err)
	}
	node.read()

	if a, b := cluster.address("a"), cluster.address("b"); a != "10.0.0.8" || b != "10.0.0.2" {
		t.Errorf("the cluster has a at %s and b at %s", a, b)
	}
	if got := node.Conflicts(); len(got) != 1 || got[0].Entry != "b" {
		t.Errorf("the conflicts are %v", got)
	}
}

// An edit that restores the former content right after a write-back applies, although no watcher reports it.
func TestEditRightAfterWriteBack(t *testing.T) {
	dir := t.TempDir()
	bubble.Test(t, func(t *testing.T) {
		node, cluster := startWithTwo(t, dir)
		cluster.change(t, move("b", "10.0.0.9"))

		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		wg.Go(func() { node.Run(ctx) })
		synctest.Wait()

		if err := os.WriteFile(node.path, []byte(fileOfTwo), 0o600); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * rereadPause)
		if got := cluster.address("b"); got != "10.0.0.2" {
			t.Errorf("b is at %s", got)
		}
	})
}

// A node that is removed keeps its last entry, with which it can start to hand over its vote.
func TestBaseKeepsOwnEntry(t *testing.T) {
	dir := t.TempDir()
	node, cluster := startWithTwo(t, dir)
	node.Describe("a", nil)
	for _, edit := range []func(*peers.Peers) error{move("a", "10.0.0.8"), func(l *peers.Peers) error { return l.Remove("a") }} {
		cluster.change(t, edit)
		node.read()
	}

	base, err := LoadBase(disk.System{}, dir)
	if own, _ := base.Agreed.Get("a"); err != nil || own == nil || own.IPAddr != "10.0.0.8" {
		t.Errorf("the base has the entry %v, %v", own, err)
	}
}

// An entry is edited twice. The cluster gets the first edit from another node, before this one has proposed it.
func TestSecondEditOfAnEntry(t *testing.T) {
	node, cluster := startWithTwo(t, t.TempDir())
	cluster.change(t, move("b", "10.0.0.9"))
	for _, ip := range []string{"10.0.0.9", "10.0.0.7"} {
		list, _, _ := node.Lists()
		if list = list.Clone(); move("b", ip)(list) != nil || list.Dump(node.path) != nil {
			t.Fatal("cannot edit the file")
		}
		node.readFile()
	}

	node.read()
	if got := cluster.address("b"); got != "10.0.0.7" {
		t.Errorf("b is at %s; conflicts: %v", got, node.Conflicts())
	}
}

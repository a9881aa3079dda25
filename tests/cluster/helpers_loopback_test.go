package cluster_test

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/profile"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
)

// isolatedEnv changes to a new directory, which it returns, and sets the environment so that nodes find no
// peers file, key or state elsewhere.
func isolatedEnv(t *testing.T) string {
	t.Helper()
	if _, err := os.Stat("/etc/kith/peers.json"); err == nil {
		t.Skip("this machine has /etc/kith/peers.json, which every node here would follow")
	}
	dir := t.TempDir()
	t.Chdir(dir)
	profile.Set(t, dir)
	for _, name := range []string{"PEERS_PATH", "PEERS_SYNC_URL", "PEERS_SYNC_APIKEY", "KITH_KEY_FILE", "STATE_DIRECTORY", "XDG_STATE_HOME"} {
		t.Setenv(name, "")
	}
	t.Setenv("STATE_DIRECTORY", filepath.Join(dir, "state"))
	return dir
}

// loopbackPeers returns a valid peers list on free ports of 127.0.0.1.
func loopbackPeers(t *testing.T, names ...string) *peers.Peers {
	t.Helper()
	list := &peers.Peers{}
	for i, name := range names {
		list.Peers = append(list.Peers, &peers.Peer{
			PID: uint32(i + 1), Name: name, IPAddr: "127.0.0.1", Port: ports.Reserve(t), ControlPort: ports.Reserve(t) + ports.ControlOffset,
		})
	}
	if err := list.Validate(); err != nil {
		t.Fatal(err)
	}
	return list
}

func writePeers(t *testing.T, list *peers.Peers, path string) {
	t.Helper()
	if err := list.Clone().Dump(path); err != nil {
		t.Fatal(err)
	}
}

func startNode(t *testing.T, cfg kith.Config) *kith.Node {
	t.Helper()
	node, err := kith.Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close() })
	return node
}

// startAll starts a node for each peer of the list, all at the same time.
func startAll(t *testing.T, list *peers.Peers, configure func(i int, cfg *kith.Config)) []*kith.Node {
	t.Helper()
	nodes := make([]*kith.Node, len(list.Peers))
	var wg sync.WaitGroup
	for i, p := range list.Peers {
		wg.Go(func() {
			cfg := kith.Config{Name: p.Name, Peers: list.Clone()}
			configure(i, &cfg)
			node, err := kith.Start(t.Context(), cfg)
			if err != nil {
				t.Errorf("%s: %v", p.Name, err)
				return
			}
			nodes[i] = node
		})
	}
	wg.Wait()
	if t.Failed() {
		t.FailNow()
	}
	t.Cleanup(func() { closeAll(nodes) })
	return nodes
}

func closeAll(nodes []*kith.Node) {
	for _, n := range nodes {
		if n != nil {
			n.Close()
		}
	}
}

// awaitView waits until the members that node sees satisfy ok.
func awaitView(t *testing.T, node *kith.Node, what string, ok func(membership.View) bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for view, err := range node.WatchMembers(ctx) {
		if err != nil {
			t.Fatalf("%s, no %s: %v", node.Name(), what, err)
		}
		if ok(view) {
			return
		}
	}
	t.Fatalf("%s: timeout waiting for %s\nmembers: %+v\nproblems: %q", node.Name(), what, node.Members(), node.Status().Problems)
}

func allAlive(names ...string) func(membership.View) bool {
	return func(v membership.View) bool {
		for _, name := range names {
			if m, _ := v.Find(name); m.Status != membership.StatusAlive {
				return false
			}
		}
		return true
	}
}

// findMember returns the member called name as node sees it.
func findMember(node *kith.Node, name string) membership.Member {
	m, _ := membership.View{Members: node.Members()}.Find(name)
	return m
}

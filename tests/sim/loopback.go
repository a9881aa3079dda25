package sim

import (
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/profile"
	"github.com/kith-go/kith/peers"
)

// IsolatedEnv changes to a new directory, which it returns, and sets the environment so that nodes find no
// peers file, key or state elsewhere.
func IsolatedEnv(t *testing.T) string {
	t.Helper()
	if _, err := os.Stat("/etc/kith/peers.json"); err == nil {
		t.Skip("this machine has /etc/kith/peers.json, which every node here would follow")
	}
	dir := t.TempDir()
	t.Chdir(dir)
	profile.Set(t, dir)
	for _, name := range []string{"PEERS_PATH", "PEERS_SYNC_URL", "PEERS_SYNC_APIKEY", "PEERS_SYNC_TOKEN", "KITH_KEY_FILE", "KITH_STANDALONE", "STATE_DIRECTORY", "XDG_STATE_HOME"} {
		t.Setenv(name, "")
	}
	t.Setenv("STATE_DIRECTORY", filepath.Join(dir, "state"))
	return dir
}

// LoopbackPeers returns a valid peers list on free ports of 127.0.0.1.
func LoopbackPeers(t *testing.T, names ...string) *peers.Peers {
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

// StartNode starts a node that closes with the test. It does not wait until the node is ready.
// The node may form a cluster alone.
func StartNode(t *testing.T, cfg kith.Config) *kith.Node {
	t.Helper()
	node, err := kith.Start(t.Context(), mayRunAlone(t, cfg))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close() })
	return node
}

// mayRunAlone makes a node standalone. Without IsolatedEnv, the only entry of a list also gets a
// directory that ends with the test.
func mayRunAlone(t *testing.T, cfg kith.Config) kith.Config {
	cfg.Standalone = true
	if len(cfg.Peers.Sorted()) == 1 && !cfg.Observer && cfg.Dir == "" && os.Getenv("STATE_DIRECTORY") == "" {
		cfg.Dir = t.TempDir()
	}
	return cfg
}

// StartAll starts a node for each peer of the list, all at the same time.
func StartAll(t *testing.T, list *peers.Peers, configure func(i int, cfg *kith.Config)) []*kith.Node {
	t.Helper()
	nodes := make([]*kith.Node, len(list.Peers))
	var wg sync.WaitGroup
	for i, p := range list.Peers {
		wg.Go(func() {
			cfg := kith.Config{Name: p.Name, Peers: list.Clone()}
			configure(i, &cfg)
			node, err := kith.Start(t.Context(), mayRunAlone(t, cfg))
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
	t.Cleanup(func() { CloseAll(nodes) })
	return nodes
}

// CloseAll closes the nodes that are not nil.
func CloseAll(nodes []*kith.Node) {
	for _, n := range nodes {
		if n != nil {
			n.Close()
		}
	}
}

package setup_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/tests/sim"
)

func TestStartWithoutConfiguration(t *testing.T) {
	sim.IsolatedEnv(t)
	node := sim.StartNode(t, kith.Config{})
	members := node.Members()
	if len(members) != 1 || !members[0].Local || members[0].Status != membership.StatusAlive {
		t.Errorf("members: %+v; want this node, alive", members)
	}
	if addr := members[0].Addr; !addr.Addr().IsLoopback() || addr.Port() == 0 {
		t.Errorf("listens on %v; want a free port on loopback", addr)
	}
	self := node.Self()
	if self.Name == "" || self.ControlPort != members[0].Addr.Port() || len(node.Peers().Peers) != 1 {
		t.Errorf("self: %+v, peers: %+v", self, node.Peers().Peers)
	}
	if s := node.Status(); s.Dir != "" || s.PeersPath != "" || !s.Healthy() {
		t.Errorf("status: %+v; want in memory, no file, healthy", s)
	}
	if _, err := os.Stat("state"); !errors.Is(err, fs.ErrNotExist) {
		t.Error("a node without Config.Dir created a state directory")
	}
	other := sim.StartNode(t, kith.Config{Name: "other", Standalone: true}) // in the same process
	if other.Name() != "other" || len(other.Members()) != 1 {
		t.Errorf("the second node is %q and sees %v", other.Name(), other.Members())
	}
}

func TestSinglePeer(t *testing.T) {
	dir := sim.IsolatedEnv(t)
	list := sim.LoopbackPeers(t, "solo")
	writePeers(t, list, filepath.Join(dir, "peers.json"))
	node := sim.StartNode(t, kith.Config{})
	if s := node.Status(); s.Name != "solo" || s.Dir != "" || s.ControlAddr.Port() != list.Peers[0].ControlPort || s.PeersPath != filepath.Join(dir, "peers.json") {
		t.Errorf("status: %+v", s)
	}
}

// A node whose configuration belongs to a cluster does not start standalone when its peers file is missing,
// unless Config.Standalone is set.
func TestMissingPeersFile(t *testing.T) {
	dir := sim.IsolatedEnv(t)
	key := kith.NewKey()
	file := func(name string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(key), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for name, tc := range map[string]struct {
		cfg     kith.Config
		env     string
		beside  bool
		because string
	}{
		"name":             {cfg: kith.Config{Name: "alpha"}, because: "Config.Name"},
		"pid":              {cfg: kith.Config{PID: 1}, because: "Config.PID"},
		"dir":              {cfg: kith.Config{Dir: filepath.Join(dir, "data")}, because: "Config.Dir"},
		"key":              {cfg: kith.Config{Key: key}, because: "Config.Key"},
		"path":             {cfg: kith.Config{PeersPath: filepath.Join(dir, "none.json")}, because: "none.json"},
		"key file":         {env: "KITH_KEY_FILE", because: "$KITH_KEY_FILE"},
		"$PATH":            {env: "PEERS_PATH", because: "$PEERS_PATH"},
		"mounted":          {beside: true, because: filepath.Join(dir, "key")},
		"no configuration": {},
	} {
		t.Run(name, func(t *testing.T) {
			switch {
			case tc.env == "PEERS_PATH":
				t.Setenv(tc.env, filepath.Join(dir, "none.json"))
			case tc.env != "":
				t.Setenv(tc.env, file("elsewhere"))
			case tc.beside:
				defer os.Remove(file("key"))
			}
			node, err := kith.Start(t.Context(), tc.cfg)
			if tc.because == "" {
				if err != nil {
					t.Fatal(err)
				}
				node.Close()
				return
			}
			if !errors.Is(err, kith.ErrNoPeers) || !errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), tc.because) || !strings.Contains(err.Error(), "Config.Standalone") {
				t.Errorf("got %v; want ErrNoPeers because of %s", err, tc.because)
			}
			tc.cfg.Standalone = true
			sim.StartNode(t, tc.cfg).Close()
		})
	}
}

// A standalone node keeps its state and address when a peers file appears.
func TestStandaloneIgnoresNewPeersFile(t *testing.T) {
	dir := sim.IsolatedEnv(t)
	node := sim.StartNode(t, kith.Config{Name: "alpha", Standalone: true})
	before := node.Status()
	if _, err := node.KV().Set(t.Context(), "k", []byte("v")); err != nil {
		t.Fatal(err)
	}
	writePeers(t, sim.LoopbackPeers(t, "alpha", "bravo"), filepath.Join(dir, "peers.json"))
	other := sim.StartNode(t, kith.Config{Name: "bravo"}) // follows the file and dials alpha's address in it
	if other.Status().PeersPath == "" {
		t.Error("bravo did not find the file")
	}
	if v, err := node.KV().Get(t.Context(), "k"); err != nil || string(v.Value) != "v" {
		t.Errorf("state lost: %v, %v", v, err)
	}
	if s := node.Status(); s.ControlAddr != before.ControlAddr || s.PeersPath != "" || s.Dir != "" || !s.Healthy() {
		t.Errorf("status: %+v", s)
	}
}

// Standalone nodes that are put on one peers list keep their own state and ask for a restart, which makes
// them one cluster.
func TestStandaloneNodesJoinAtRestart(t *testing.T) {
	t.Setenv("STATE_DIRECTORY", "/state")
	merged := false
	alone := func(name string, cfg *kith.Config) {
		cfg.Dir = ""
		self, err := cfg.Peers.Get(name)
		if err != nil {
			t.Error(err)
			return
		}
		if !merged {
			cfg.Peers.Peers = append(cfg.Peers.Peers[:0:0], self)
		}
	}
	kithtest.Virtual(t, 3, kithtest.Options{Configure: alone}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		for _, n := range c.Nodes() {
			sim.MustSet(t, n, "own", n.Name())
		}
		merged = true
		c.SetPeers(c.Peers())
		c.AwaitAlive()
		for _, n := range c.Nodes() {
			c.Await(n.Name()+" says what to do", func() bool {
				return strings.Contains(strings.Join(n.Status().Problems, " "), "restart")
			})
			if got := sim.MustGet(t, n, "own"); got != n.Name() {
				t.Errorf("%s reads %q", n.Name(), got)
			}
		}
		for _, name := range kithtest.Names(3) {
			c.Kill(name)
			c.Restart(name)
		}
		c.Await("one cluster", func() bool { // Ready may fail while a node still sees an old cluster
			return !slices.ContainsFunc(c.Nodes(), func(n *kith.Node) bool {
				ctx := sim.WithTimeout(t, time.Second)
				return n.Ready(ctx) != nil
			})
		})
		sim.CheckCluster(t, c)
		for _, n := range c.Nodes() {
			if s := n.Status(); s.Dir == "" || len(s.Consensus.Members) != 3 || !s.Healthy() {
				t.Errorf("%s has state directory %q, %d members, problems %q", n.Name(), s.Dir, len(s.Consensus.Members), s.Problems)
			}
		}
	})
}

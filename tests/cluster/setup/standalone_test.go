package setup_test

import (
	"encoding/json"
	"errors"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

func TestStandaloneWithoutList(t *testing.T) {
	sim.IsolatedEnv(t)
	t.Setenv("KITH_STANDALONE", "1")
	node := sim.NoError(kith.Start(t.Context(), kith.Config{Advertise: "192.0.2.1"}))
	defer node.Close()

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

// No other setting, and no lack of settings, lets a node without a list run alone.
func TestMissingPeersFile(t *testing.T) {
	dir := sim.IsolatedEnv(t)
	for name, cfg := range map[string]kith.Config{
		"no configuration": {},
		"name":             {Name: "alpha"},
		"dir":              {Dir: filepath.Join(dir, "data")},
		"key":              {Key: kith.NewKey()},
		"path":             {PeersPath: filepath.Join(dir, "none.json")},
	} {
		_, err := kith.Start(t.Context(), cfg)
		if !errors.Is(err, kith.ErrNoPeers) || !errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), "KITH_STANDALONE=1") {
			t.Errorf("%s: got %v; want ErrNoPeers", name, err)
		}
		cfg.Standalone = true
		sim.StartNode(t, cfg).Close()
	}

	for name, cfg := range map[string]kith.Config{"NoBootstrap": {NoBootstrap: true}, "Observer": {Observer: true}} {
		cfg.Standalone = true
		if _, err := kith.Start(t.Context(), cfg); !errors.Is(err, kith.ErrNoPeers) {
			t.Errorf("Standalone and %s: got %v; want ErrNoPeers", name, err)
		}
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

// The only entry of a list forms a cluster only if it is told to. That cluster keeps its state without
// the setting, and grows.
func TestClusterOfOne(t *testing.T) {
	t.Setenv("STATE_DIRECTORY", "/state")
	var told atomic.Bool
	configure := func(_ string, cfg *kith.Config) { cfg.Dir, cfg.Standalone = "", told.Load() }

	kithtest.Virtual(t, 1, kithtest.Options{Configure: configure}, func(t *testing.T, c *kithtest.Cluster) {
		restart := func(standalone bool) *kith.Node {
			told.Store(standalone)
			c.Kill("alpha")
			return c.Restart("alpha")
		}

		if err := c.Node("alpha").Ready(sim.WithTimeout(t, time.Minute)); err == nil || !strings.Contains(err.Error(), "KITH_STANDALONE=1") {
			t.Fatalf("without the setting: %v", err)
		}
		before := sim.MustSet(t, restart(true), "owner", "shop")
		if after := sim.MustSet(t, restart(false), "other", ""); after <= before {
			t.Errorf("revision %d follows revision %d", after, before)
		}

		c.Add("bravo")
		charlie := c.Add("charlie")
		c.Await("three voters", func() bool { return len(sim.VoterNames(charlie)) == 3 })
		c.Kill("alpha")
		if got := sim.MustGet(t, charlie, "owner"); got != "shop" {
			t.Errorf("the key is %q", got)
		}
	})
}

func TestWhatPermitsClusterOfOne(t *testing.T) {
	for name, tt := range map[string]struct {
		configure func(*kith.Config)
		forms     bool
	}{
		"BootstrapVoters":         {func(c *kith.Config) { c.BootstrapVoters = []string{"alpha"} }, true},
		"Standalone and Join":     {func(c *kith.Config) { c.Standalone, c.Join = true, "10.0.9.9:7000" }, true},
		"Join":                    {func(c *kith.Config) { c.Join = "10.0.9.9:7000" }, false},
		"Standalone, NoBootstrap": {func(c *kith.Config) { c.Standalone, c.NoBootstrap = true, true }, false},
	} {
		t.Run(name, func(t *testing.T) {
			opts := kithtest.Options{Configure: func(_ string, cfg *kith.Config) {
				cfg.Standalone = false
				tt.configure(cfg)
			}}
			kithtest.Virtual(t, 1, opts, func(t *testing.T, c *kithtest.Cluster) {
				if err := c.Node("alpha").Ready(sim.WithTimeout(t, time.Minute)); (err == nil) != tt.forms {
					t.Errorf("Ready: %v", err)
				}
			})
		})
	}
}

// A cluster in memory would end with its first node.
func TestStandaloneInMemoryAdmitsNoOne(t *testing.T) {
	sim.IsolatedEnv(t)
	alpha := sim.StartNode(t, kith.Config{Name: "alpha"})

	_, err := kith.Start(t.Context(), kith.Config{Name: "bravo", Join: alpha.Status().ControlAddr.String()})
	if err == nil || !strings.Contains(err.Error(), "--dir") {
		t.Errorf("got %v, want the advice to give alpha a directory", err)
	}
}

// The server's inventory has only the first machine when that starts.
func TestShortFirstAnswer(t *testing.T) {
	long.Test(t)
	sim.IsolatedEnv(t)
	list := sim.LoopbackPeers(t, "alpha", "bravo")
	var answer atomic.Pointer[peers.Peers]
	answer.Store(sim.Sublist(list, "alpha"))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { json.NewEncoder(w).Encode(answer.Load()) }))
	defer server.Close()
	t.Setenv("PEERS_SYNC_URL", server.URL)

	alpha := sim.NoError(kith.Start(t.Context(), kith.Config{Name: "alpha"}))
	defer alpha.Close()
	wait.Until(t, "alpha says why it waits", func() bool { return strings.Contains(alpha.Status().Consensus.Problem, "only entry") })

	// bravo's call makes alpha ask again, long before the minute is over.
	answer.Store(list)
	sim.Must(t, sim.StartNode(t, kith.Config{Name: "bravo"}).Ready(sim.WithTimeout(t, 45*time.Second)))
}

package setup_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/tests/sim"
)

// soleVoter is alpha of a pair, which needs no other node to write.
func soleVoter() kith.Config { return kith.Config{Name: "alpha", BootstrapVoters: []string{"alpha"}} }

func awaitCheckupWarning(t *testing.T, n *kith.Node, text string) {
	t.Helper()
	wait.Until(t, "a warning about "+text, func() bool {
		return slices.ContainsFunc(n.Checkup(t.Context()).Warnings, func(w string) bool { return strings.Contains(w, text) })
	})
}

func TestStateSurvivesNewLabel(t *testing.T) {
	long.Test(t)
	path, list := filepath.Join(sim.IsolatedEnv(t), "peers.json"), labelledPair(t, "shop")
	writePeers(t, list, path)
	node := sim.StartNode(t, soleVoter())
	sim.MustSet(t, node, "k", "v")
	dir := node.Status().Dir
	node.Close()

	list.Info["cluster"] = "shop-eu"
	writePeers(t, list, path)
	if _, err := kith.Start(t.Context(), soleVoter()); err == nil || !strings.Contains(err.Error(), "--dir "+dir) {
		t.Fatalf("with another label: %v", err)
	}

	cfg := soleVoter()
	cfg.Dir = dir
	sim.StartNode(t, cfg).Close()
	node = sim.StartNode(t, soleVoter())
	if got := sim.MustGet(t, node, "k"); got != "v" || node.Status().Cluster != "shop-eu" {
		t.Errorf("the key is %q in the cluster %s", got, node.Status().Cluster)
	}

	locations := node.Checkup(t.Context()).Locations
	if l := locations[2]; l.What != kithtype.LocationState || l.Path != dir || !strings.Contains(l.Reason, "same name") {
		t.Errorf("locations: %v", locations)
	}
	node.Close()

	cfg.Dir = t.TempDir()
	node = sim.StartNode(t, cfg)
	c := node.Checkup(t.Context())
	noted := slices.ContainsFunc(c.Status.Notices, func(f kithtype.Finding) bool { return strings.Contains(f.Text, dir) })
	if !noted || strings.Contains(strings.Join(c.Warnings, " "), dir) {
		t.Errorf("with Config.Dir: notices %v, warnings %q", c.Status.Notices, c.Warnings)
	}
}

func TestPeersFileChangesOwner(t *testing.T) {
	long.Test(t)
	if os.Getuid() != 0 {
		t.Skip("only root can change the owner of files")
	}
	path, list := filepath.Join(sim.IsolatedEnv(t), "peers.json"), labelledPair(t, "")
	writePeers(t, list, path)
	node := sim.StartNode(t, soleVoter())
	sim.MustSet(t, node, "k", "v")

	sim.Must(t, os.Chown(path, 12345, 0))
	awaitCheckupWarning(t, node, "another user")
	node.Close()

	list.Peers[1].Description = "edited"
	writePeers(t, list, path)
	sim.Must(t, os.Chown(path, 12345, 0))
	node = sim.StartNode(t, soleVoter())
	edited := func() bool { return node.Peers().Peers[1].Description == "edited" }
	if got := sim.MustGet(t, node, "k"); got != "v" || edited() || !strings.Contains(node.Status().PeersError, "another user") {
		t.Errorf("key %q, list %v, error %q", got, node.Peers().Peers, node.Status().PeersError)
	}

	sim.Must(t, os.Chown(path, 0, 0))
	wait.Until(t, "the edit applies", func() bool { return edited() && node.Status().PeersError == "" })
}

package setup_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

func awaitReportOfFile(t *testing.T, n *kith.Node, path string) {
	t.Helper()
	wait.Until(t, n.Name()+" reports "+path, func() bool {
		return slices.ContainsFunc(n.Status().Problems, func(p string) bool { return strings.Contains(p, path) })
	})
}

func TestHiddenPeersFile(t *testing.T) {
	sim.IsolatedEnv(t)
	paths, list := peers.SearchPaths(), sim.LoopbackPeers(t, "alpha", "bravo")
	used, hidden := paths[1], paths[2] // both in the home directory

	sim.Must(t, errors.Join(sim.Sublist(list, "alpha").Dump(used), list.Dump(hidden)))
	sim.Must(t, os.Chtimes(used, time.Time{}, time.Now().Add(-time.Hour)))
	awaitReportOfFile(t, sim.StartNode(t, kith.Config{Name: "alpha"}), hidden)
}

func TestMembersStartWithoutFile(t *testing.T) {
	long.Test(t)
	dir := sim.IsolatedEnv(t)
	path, list := filepath.Join(dir, "peers.json"), sim.LoopbackPeers(t, "alpha", "bravo", "charlie")
	start := func() []*kith.Node {
		nodes := []*kith.Node{
			sim.StartNode(t, kith.Config{Name: "alpha"}),
			sim.StartNode(t, kith.Config{Name: "bravo", PeersPath: path}),
			sim.StartNode(t, kith.Config{Name: "charlie", Dir: filepath.Join(dir, "charlie")}),
		}
		for _, n := range nodes {
			sim.Must(t, n.Ready(sim.WithTimeout(t, time.Minute)))
		}
		return nodes
	}

	writePeers(t, list, path)
	sim.CloseAll(start())
	sim.Must(t, os.Remove(path))

	nodes := start()
	for _, n := range nodes {
		awaitReportOfFile(t, n, path)
	}
	if _, err := kith.Start(t.Context(), kith.Config{Name: "delta"}); !errors.Is(err, kith.ErrNoPeers) {
		t.Errorf("a node without state: %v", err)
	}

	writePeers(t, list, path)
	for _, n := range nodes {
		wait.Until(t, n.Name()+" follows the file again", func() bool { return n.Status().PeersError == "" })
	}
}

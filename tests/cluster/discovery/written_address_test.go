package discovery_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

// writeFilesIn gives each replica WritePeers, and a path below dir.
func (s *statefulSet) writeFilesIn(dir string) {
	s.configure = func(c *kith.Config) {
		c.WritePeers, c.PeersPath = true, filepath.Join(dir, c.Name, "peers.json")
		sim.Must(s.t, os.MkdirAll(filepath.Dir(c.PeersPath), 0o700))
	}
}

// withWrittenFiles runs three replicas with WritePeers, which have started from their files.
func withWrittenFiles(t *testing.T, name string, fn func(*statefulSet, []*kith.Node)) {
	t.Run(name, func(t *testing.T) {
		dir := t.TempDir()
		withStatefulSet(t, func(_ *testing.T, s *statefulSet) {
			s.writeFilesIn(dir)
			closeReplicas(s.startOn(0, 1, 2))
			nodes := s.startOn(0, 1, 2)
			time.Sleep(5 * time.Second)
			fn(s, nodes)
		})
	})
}

func TestWrittenAddressFollowsMachine(t *testing.T) {
	long.Test(t)
	for name, wiped := range map[string]bool{"from a placeholder": false, "with only its file": true} {
		withWrittenFiles(t, name, func(s *statefulSet, nodes []*kith.Node) {
			nodes[2].Close()
			nodes[2] = s.oneCluster(s.start(3, s.at(3, 2)))[0]
			if wiped {
				delete(s.disks, 2)
			}
			s.awaitHosts(append(nodes, s.oneCluster(s.start(2, s.at(2, 10)))...), 0, 1, 2, 10)
		})
	}

	withWrittenFiles(t, "when all move", func(s *statefulSet, nodes []*kith.Node) {
		closeReplicas(nodes)
		s.awaitHosts(s.startOn(1, 0, 10), 1, 0, 10)
	})

	withWrittenFiles(t, "after many starts without a majority", func(s *statefulSet, nodes []*kith.Node) {
		closeReplicas(nodes)
		for host := 10; host < 16; host++ {
			node, _ := s.start(2, s.at(2, host))() // it does not become ready
			node.Close()
		}
		s.awaitHosts(s.startOn(0, 1, 20), 0, 1, 20)
	})
}

// withDiscoveredFiles stops three replicas that have written their files, and formed no cluster yet.
// path is the file of app-0.
func withDiscoveredFiles(t *testing.T, name string, fn func(s *statefulSet, path string)) {
	t.Run(name, func(t *testing.T) {
		dir := t.TempDir()
		withStatefulSet(t, func(t *testing.T, s *statefulSet) {
			s.writeFilesIn(dir)
			s.publishHosts(0, 1, 2)
			replicas := []startingReplica{s.start(0), s.start(1), s.start(2)}
			wait.Until(t, "all have written their files", func() bool {
				return len(sim.NoError(filepath.Glob(filepath.Join(dir, "*", "peers.json")))) == len(replicas)
			})

			s.network.Isolate(s.addr(0))
			for _, await := range replicas {
				node, err := await()
				if node == nil || err == nil {
					t.Fatalf("a node does not wait for the bootstrap: %v", err)
				}
				node.Close()
			}
			fn(s, filepath.Join(dir, "app-0", "peers.json"))
		})
	})
}

func TestWrittenAddressMovesBeforeBootstrap(t *testing.T) {
	long.Test(t)
	withDiscoveredFiles(t, "a file", func(s *statefulSet, _ string) {
		s.awaitHosts(s.startOn(10, 11, 12), 10, 11, 12)
	})

	withDiscoveredFiles(t, "a symbolic link", func(s *statefulSet, path string) {
		target := path + ".target"
		sim.Must(s.t, os.Rename(path, target))
		sim.Must(s.t, os.Symlink(target, path))

		s.awaitHosts(s.startOn(10, 11, 12), 10, 11, 12)
		if now, err := os.Readlink(path); now != target {
			s.t.Errorf("the link leads to %q, error %v", now, err)
		}
	})
}

func TestMoveBeforeBootstrapKeepsOperatorsFile(t *testing.T) {
	long.Test(t)
	check := func(s *statefulSet, list *peers.Peers, path string) {
		sim.Must(s.t, list.Dump(path))
		s.start(0, s.at(0, 10), func(c *kith.Config) { c.PeersPath = path })() // it does not become ready
		if _, err := os.Stat(path); err != nil {
			s.t.Error(err)
		}
	}

	withDiscoveredFiles(t, "a copy", func(s *statefulSet, path string) {
		check(s, sim.NoError(peers.LoadFrom(path)), filepath.Join(filepath.Dir(path), "copy.json"))
	})
	withDiscoveredFiles(t, "an edit", func(s *statefulSet, path string) {
		list := sim.NoError(peers.LoadFrom(path))
		sim.Must(s.t, list.Update("app-1", func(p *peers.Peer) { p.IPAddr = s.addr(11).String() }))
		check(s, list, path)
	})
}

// The operator lists app-2 at an address that its machine gets only later.
func TestEditedAddressStays(t *testing.T) {
	long.Costly(t)
	edit := func(s *statefulSet, nodes []*kith.Node, host int) {
		for _, n := range nodes {
			path := n.Status().PeersPath
			list := sim.NoError(peers.LoadFrom(path))
			sim.Must(s.t, list.Update("app-2", func(p *peers.Peer) { p.IPAddr = s.addr(host).String() }))
			sim.Must(s.t, list.Dump(path))
		}
		time.Sleep(10 * time.Second)
	}
	restart := func(s *statefulSet, nodes []*kith.Node, at, want int) {
		nodes[2].Close()
		nodes[2], _ = s.start(2, s.at(2, at))() // it need not become ready
		time.Sleep(30 * time.Second)
		if p := sim.NoError(nodes[0].Peers().Get("app-2")); p.Host() != s.addr(want).String() {
			s.t.Fatalf("it is listed as %v, want %v", p, s.addr(want))
		}
	}

	withWrittenFiles(t, "while it is stopped", func(s *statefulSet, nodes []*kith.Node) {
		nodes[2].Close()
		edit(s, nodes, 10)
		restart(s, nodes, 2, 10)
		restart(s, nodes, 2, 10)

		restart(s, nodes, 10, 10)
		restart(s, nodes, 11, 11) // the machine has had the address, and has left it
	})

	withWrittenFiles(t, "while it runs", func(s *statefulSet, nodes []*kith.Node) {
		edit(s, nodes, 10)
		if problems := fmt.Sprint(nodes[2].Status().Problems); !strings.Contains(problems, "restart to apply") {
			s.t.Errorf("the problems are %s", problems)
		}
		restart(s, nodes, 2, 10)
	})

	withWrittenFiles(t, "back to a former address", func(s *statefulSet, nodes []*kith.Node) {
		restart(s, nodes, 10, 10)
		nodes[2].Close()
		edit(s, nodes, 2)
		restart(s, nodes, 10, 2)
	})
}

func TestStatedAddressGetsNoPlaceholder(t *testing.T) {
	long.Test(t)
	for name, configure := range map[string]func(*kith.Config){
		"a file":                        func(c *kith.Config) { c.WritePeers = false },
		"a written file without Expect": func(c *kith.Config) { c.Expect = 0 },
	} {
		withWrittenFiles(t, name, func(s *statefulSet, nodes []*kith.Node) {
			closeReplicas(nodes)
			s.oneCluster(s.start(0, configure), s.start(1, configure))

			node := s.oneCluster(s.start(3, s.at(3, 2)))[0]
			if p := sim.NoError(node.Peers().Get("app-2")); p.Host() != s.addr(2).String() || node.Self().Control() != 7001 {
				s.t.Errorf("the stopped node is listed as %v, and the new one as %v", p, node.Self())
			}
		})
	}
}

package discovery_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/node/host"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest/memdisk"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/peers"
)

// statefulSet runs the replicas app-0, app-1 and so on in virtual time, with the same configuration.
type statefulSet struct {
	t       *testing.T
	network *memnet.Network
	config  kith.Config
	disks   map[int]*memdisk.Disk
	subnet  byte

	configure func(*kith.Config) // completes config for each replica; may be nil

	mu  sync.Mutex // guards log
	log strings.Builder
}

func withStatefulSet(t *testing.T, fn func(*testing.T, *statefulSet)) {
	synctest.Test(t, func(t *testing.T) {
		s := &statefulSet{t: t, network: memnet.New(1), disks: make(map[int]*memdisk.Disk)}
		s.network.SetDefault(memnet.Conditions{Delay: time.Millisecond})
		s.config = kith.Config{Join: "app:7000", Expect: 3, Insecure: true, Dir: "/state"}
		t.Cleanup(func() {
			s.network.Close()
			time.Sleep(time.Minute) // goroutines of memberlist end at their next tick
			if t.Failed() {
				t.Log(s.logged())
			}
		})
		fn(t, s)
	})
}

func (s *statefulSet) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(p)
}

func (s *statefulSet) logged() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.String()
}

func (s *statefulSet) addr(i int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, 0, s.subnet, byte(i + 1)})
}

// publish puts the first n replicas into DNS.
func (s *statefulSet) publish(n int) {
	var all []netip.Addr
	for i := range n {
		all = append(all, s.addr(i))
		s.network.SetName(fmt.Sprint("app-", i), s.addr(i))
	}
	s.network.SetName("app", all...)
}

// startingReplica blocks until a replica is ready, or has given up after 40 s.
type startingReplica func() (*kith.Node, error)

func (s *statefulSet) start(i int, edits ...func(*kith.Config)) startingReplica {
	if s.disks[i] == nil {
		s.disks[i] = memdisk.New()
	}
	cfg := s.config
	cfg.Name, cfg.Network = fmt.Sprint("app-", i), s.network.Host(s.addr(i))
	cfg.Simulation = kith.NewSimulation(host.Simulate(s.disks[i].Mount(), s.addr(i)))
	cfg.Logger = slog.New(slog.NewTextHandler(s, nil)).With("node", cfg.Name)
	if s.configure != nil {
		s.configure(&cfg)
	}
	for _, edit := range edits {
		edit(&cfg)
	}

	var node *kith.Node
	var err error
	done := make(chan struct{})
	ctx, cancel := context.WithTimeout(s.t.Context(), 40*time.Second)
	go func() {
		defer close(done)
		defer cancel()
		if node, err = kith.Start(ctx, cfg); err == nil {
			err = node.Ready(ctx)
		}
	}()
	s.t.Cleanup(func() {
		if <-done; node != nil {
			node.Close()
		}
	})
	return func() (*kith.Node, error) {
		<-done
		return node, err
	}
}

// oneCluster returns the nodes when all are ready in the same cluster.
func (s *statefulSet) oneCluster(replicas ...startingReplica) (nodes []*kith.Node) {
	s.t.Helper()
	for _, await := range replicas {
		node, err := await()
		if err != nil {
			s.t.Fatal(err)
		}
		if nodes = append(nodes, node); node.Status().Consensus.ClusterID != nodes[0].Status().Consensus.ClusterID {
			s.t.Fatalf("%s and %s are in two clusters", node.Name(), nodes[0].Name())
		}
	}
	return nodes
}

func advertiseOwnName(c *kith.Config) { c.Advertise = c.Name }

func observeAtSeedPort(c *kith.Config) { c.Observer, c.Dir, c.JoinPort = true, "", 6000 }

func TestSoundFirstStartLogsNoWarning(t *testing.T) {
	for _, source := range []string{"addresses", "host names", "Expect"} {
		for _, size := range []int{1, 3} {
			t.Run(fmt.Sprint(source, "/", size), func(t *testing.T) {
				withStatefulSet(t, func(t *testing.T, s *statefulSet) {
					list := new(peers.Peers)
					for i := range size {
						name := fmt.Sprint("app-", i)
						list.Peers = append(list.Peers, &peers.Peer{PID: uint32(i + 1), Name: name, Domain: name, Port: 6000})
						if source == "addresses" {
							list.Peers[i].IPAddr = s.addr(i).String()
						}
					}
					configure := func(c *kith.Config) { c.Join, c.Expect, c.Peers, c.Standalone = "", 0, list, size == 1 }
					if source == "Expect" {
						s.config.Expect, configure = size, advertiseOwnName
					}

					var replicas []startingReplica
					for i := range size {
						replicas = append(replicas, s.start(i, configure))
						time.Sleep(2 * time.Second) // a name resolves only after its machine has started
						s.publish(i + 1)
						time.Sleep(3 * time.Second)
					}
					s.oneCluster(replicas...)

					time.Sleep(25 * time.Second)
					if log := s.logged(); strings.Contains(log, "level=WARN") || strings.Contains(log, "level=ERROR") {
						t.Error("the log has a warning")
					}
				})
			})
		}
	}
}

func TestLongFirstStartWarns(t *testing.T) {
	withStatefulSet(t, func(t *testing.T, s *statefulSet) {
		s.config.Join, s.config.Expect, s.config.Peers = "", 0, new(peers.Peers)
		for i, name := range []string{"app-0", "app-1", "app-2"} {
			s.config.Peers.Peers = append(s.config.Peers.Peers, &peers.Peer{PID: uint32(i + 1), Name: name, Domain: name, Port: 6000})
		}
		if _, err := s.start(0)(); err == nil {
			t.Fatal("one of three is ready")
		}

		for _, want := range []string{`WARN msg="calls wait`, `WARN msg="this node's own name`} {
			if n := strings.Count(s.logged(), want); n != 1 {
				t.Errorf("the log has %s %d times", want, n)
			}
		}
	})
}

func TestExpectedNodesWait(t *testing.T) {
	tests := map[string]struct {
		published int
		third     func(*kith.Config)
		reason    string
	}{
		"a silent seed":  {4, advertiseOwnName, "10.0.0.4:7000"},
		"too few seeds":  {2, advertiseOwnName, "2 of 3"},
		"an observer":    {3, observeAtSeedPort, "2 of 3"},
		"NoBootstrap":    {3, func(c *kith.Config) { c.NoBootstrap = true }, "10.0.0.3:7000"},
		"another number": {3, func(c *kith.Config) { c.Expect = 2 }, "app-2 expects 2"},
		"another label":  {3, func(c *kith.Config) { c.Cluster = "shop" }, "app-2 waits"},
		"one name twice": {3, func(c *kith.Config) { c.Name = "app-1" }, "two nodes are called app-1"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			withStatefulSet(t, func(t *testing.T, s *statefulSet) {
				s.publish(test.published)
				first := s.start(0)
				time.Sleep(time.Second) // so that it also gives up first
				s.start(1)
				s.start(2, test.third)

				if _, err := first(); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), test.reason) {
					t.Errorf("got %v, want %q", err, test.reason)
				}
				if log := s.logged(); !strings.Contains(log, `WARN msg="waiting for the expected`) || !strings.Contains(log, test.reason) {
					t.Error("the log does not say what the node waits for")
				}
			})
		})
	}
}

func TestExpectedNodesScale(t *testing.T) {
	long.Test(t)
	withStatefulSet(t, func(t *testing.T, s *statefulSet) {
		s.publish(8)
		var replicas []startingReplica
		for i := range 7 {
			replicas = append(replicas, s.start(i, advertiseOwnName))
		}
		nodes := s.oneCluster(append(replicas, s.start(7, observeAtSeedPort))...)

		for _, node := range nodes[3:] {
			if err := node.Retire(t.Context()); err != nil {
				t.Fatal(err)
			}
		}

		// One replica loses its volume, and a retired one returns with its own. The rest stay silent.
		nodes[0].Close()
		delete(s.disks, 0)
		s.oneCluster(replicas[1], s.start(0, advertiseOwnName))
		s.oneCluster(replicas[1], s.start(3, advertiseOwnName))
	})
}

// Seeds that Join names after their nodes need no Advertise to find each other at new addresses.
func TestExpectedNodesReturnElsewhere(t *testing.T) {
	withStatefulSet(t, func(t *testing.T, s *statefulSet) {
		s.config.Join = "app-0:7000,app-1:7000,app-2:7000"
		clusters := make(map[string]bool)
		for s.subnet = range 2 {
			s.publish(3)
			for _, node := range s.oneCluster(s.start(0), s.start(1), s.start(2)) {
				clusters[node.Status().Consensus.ClusterID] = true
				node.Close()
			}
		}
		if len(clusters) != 1 {
			t.Errorf("clusters: %v", clusters)
		}
	})
}

func TestJoinAloneMentionsExpect(t *testing.T) {
	withStatefulSet(t, func(t *testing.T, s *statefulSet) {
		s.publish(3)
		s.config.Expect = 0
		for _, await := range []startingReplica{s.start(0), s.start(1), s.start(2)} {
			if _, err := await(); err == nil || !strings.Contains(err.Error(), "--expect") {
				t.Errorf("got %v", err)
			}
		}
	})
}

func TestBadExpectOrBind(t *testing.T) {
	withStatefulSet(t, func(t *testing.T, s *statefulSet) {
		for want, edit := range map[string]func(*kith.Config){
			"-1 is not between":            func(c *kith.Config) { c.Expect = -1 },
			"needs Join,":                  func(c *kith.Config) { c.Join = "" },
			"HOST:PORT":                    func(c *kith.Config) { c.Join = "app" },
			"different ports":              func(c *kith.Config) { c.Join = "app:7000,app:7001" },
			"if BootstrapVoters":           func(c *kith.Config) { c.BootstrapVoters = []string{"app-0"} },
			"field Name":                   func(c *kith.Config) { c.Name = "a b" },
			"no cluster key":               func(c *kith.Config) { c.Insecure = false },
			"without a port":               func(c *kith.Config) { c.Bind = "10.0.0.1:7000" },
			"cannot listen on Config.Bind": func(c *kith.Config) { c.Bind = "10.0.0.9" },
		} {
			if _, err := s.start(0, edit)(); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
	})
}

func TestNodeThatOnlyJoinsNamesSilentSeed(t *testing.T) {
	withStatefulSet(t, func(t *testing.T, s *statefulSet) {
		s.publish(2)
		_, err := s.start(0, func(c *kith.Config) { c.NoBootstrap = true })()
		if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), s.addr(1).String()) {
			t.Errorf("got %v", err)
		}
	})
}

package setup_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/node/host"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

// listSource is where the nodes of a site get their list.
type listSource string

const (
	fromFile listSource = "file"
	fromURL  listSource = "URL"
)

var trio = kithtest.Names(3)

// site is three voters with a key. Machine N is at 10.0.0.N. It also has 10.1.0.N, which leads there
// only from the machines that are routed, and 172.17.0.1, like all others.
type site struct {
	*kithtest.Cluster
	t      *testing.T
	source listSource
	dir    string
	right  *peers.Peers
	served atomic.Pointer[peers.Peers]

	configure func(*kith.Config) // may be nil
	routed    sync.Map           // by the name of a machine
	blocked   sync.Map           // by port: all firewalls drop what other machines send there
	rejects   atomic.Bool        // a dial to a wrong address fails at once, instead of getting no answer
	silent    netip.Addr         // a host that never answers
}

// withSite runs fn when the voters have served for some seconds.
func withSite(t *testing.T, source listSource, seed uint64, fn func(*site)) {
	s := &site{source: source, dir: t.TempDir()}
	opts := kithtest.Options{Conditions: sim.LAN, Absent: trio, Patience: time.Minute}
	if source == fromURL {
		opts = withListServer(t, len(trio), s.served.Load)
	}

	opts.Seed, opts.Configure = seed, s.setUp
	kithtest.Virtual(t, len(trio), opts, func(t *testing.T, c *kithtest.Cluster) {
		s.Cluster, s.t, s.right, s.silent = c, t, c.Peers(), sim.SilentAddr(c, 1)
		for _, p := range s.right.Peers {
			p.Port, p.ControlPort = 6000, 0
		}

		for _, name := range trio {
			c.Network().SetName(staleName(name), s.silent)
		}

		s.publish(s.right, trio...)
		s.start(trio...)
		sim.AwaitVoters(t, c, trio...)
		time.Sleep(5 * time.Second)
		fn(s)
	})
}

func (s *site) setUp(name string, cfg *kith.Config) {
	machine := host.Simulate(s.Disk(name).Mount(), s.Addr(name))
	machine.Addresses = append(machine.Addresses, netip.MustParseAddr(secondAddress(name)), netip.MustParseAddr(docker0))

	cfg.Peers, cfg.PeersPath = nil, s.file(name)
	cfg.Network = siteNetwork{s.Network().Host(s.Addr(name)), s, name}
	cfg.Simulation = kith.NewSimulation(machine)
	if s.configure != nil {
		s.configure(cfg)
	}
}

const docker0 = "172.17.0.1"

func machineNumber(name string) int    { return slices.Index(trio, name) + 1 }
func secondAddress(name string) string { return fmt.Sprint("10.1.0.", machineNumber(name)) }
func typo(name string) string          { return fmt.Sprint("10.0.0.10", machineNumber(name)) }
func unknownName(name string) string   { return name + ".unknown.test" }
func staleName(name string) string     { return name + ".stale.test" }
func loopback(string) string           { return "127.0.1.1" }

func (s *site) file(name string) string { return filepath.Join(s.dir, name+".json") }

// listWith returns the right list with other addresses for the named peers.
func (s *site) listWith(address func(name string) string, names ...string) *peers.Peers {
	list := s.right.Clone()
	for _, name := range names {
		peerlist.SetHost(sim.NoError(list.Get(name)), address(name))
	}
	return list
}

// listWithPorts returns the right list with other ports for all peers.
func (s *site) listWithPorts(message, control uint16) *peers.Peers {
	list := s.right.Clone()
	for _, p := range list.Peers {
		p.Port, p.ControlPort = message, control
	}
	return list
}

// publish puts a list on the server, or into the files of the named machines.
func (s *site) publish(list *peers.Peers, names ...string) {
	if s.served.Store(list); s.source == fromFile {
		for _, name := range names {
			writePeers(s.t, list, s.file(name))
		}
	}
}

// deploy publishes a list everywhere, and waits until all nodes use it.
func (s *site) deploy(list *peers.Peers) {
	s.t.Helper()
	s.publish(list, trio...)
	s.Await("all nodes have the list", func() bool {
		return !slices.ContainsFunc(s.Nodes(), func(n *kith.Node) bool { return !n.Peers().Diff(list).Empty() })
	})
}

func (s *site) start(names ...string) {
	s.t.Helper()
	for _, name := range names {
		sim.HandleWhoami(s.t, s.Restart(name))
	}
}

// roll restarts the nodes one by one, and checks writes after each.
func (s *site) roll(names ...string) {
	s.t.Helper()
	for _, name := range names {
		s.Leave(name)
		s.start(name)
		s.checkWrites()
	}
}

// checkWrites checks that a write succeeds on all nodes within 30 s.
func (s *site) checkWrites() {
	s.t.Helper()
	ctx := sim.WithTimeout(s.t, 30*time.Second)
	for _, node := range s.Nodes() {
		if _, err := node.KV().Set(ctx, "key", nil); err != nil {
			s.t.Fatalf("%s: %v\n%s", node.Name(), err, s.problems(trio...))
		}
	}
}

// awaitAddresses waits until all nodes see each other alive at the addresses of a list, and checks calls.
func (s *site) awaitAddresses(list *peers.Peers) {
	s.t.Helper()
	for _, node := range s.Nodes() {
		for _, p := range list.Peers {
			s.Await(fmt.Sprintf("%s sees %s at %s", node.Name(), p.Name, p.Host()), func() bool {
				m := sim.FindMember(node, p.Name)
				return m.Status == membership.StatusAlive && !m.Unreachable && m.Addr.String() == p.ControlEndpoint() && m.MessagePort == p.Port
			})
		}
	}
	time.Sleep(5 * time.Second) // calls fail while their connections are replaced
	sim.CheckAllRequests(s.t, s.Cluster)
}

// awaitClean waits until all nodes work at the addresses of a list, and doctor finds nothing.
func (s *site) awaitClean(list *peers.Peers) {
	s.t.Helper()
	s.awaitAddresses(list)
	s.Await("no node has a problem", func() bool { return s.problems(trio...) == "" })

	// A change on the server is a warning until further answers have confirmed it.
	faults := s.doctor()
	for end := time.Now().Add(2 * time.Minute); faults != "" && time.Now().Before(end); faults = s.doctor() {
		time.Sleep(10 * time.Second)
	}
	if faults != "" {
		s.t.Errorf("doctor finds:\n%s", faults)
	}
}

// doctor returns the findings that make kith doctor fail.
func (s *site) doctor() string { return sim.FaultsText(sim.Diagnose(s.t, s.Cluster, s.Nodes()[0])) }

// problems returns the problems of those of the nodes that run, one on each line.
func (s *site) problems(names ...string) string {
	var all []string
	for _, name := range names {
		if node := sim.RunningNode(s.Cluster, name); node != nil {
			all = append(all, node.Status().Problems...)
		}
	}
	return strings.Join(all, "\n")
}

// checkNeverSays fails the test if a status has a word within some seconds, or doctor has it then.
func (s *site) checkNeverSays(word string) {
	s.t.Helper()
	for range 100 {
		if problems := s.problems(trio...); strings.Contains(problems, word) {
			s.t.Fatalf("a status says %q:\n%s", word, problems)
		}
		time.Sleep(150 * time.Millisecond)
	}
	if faults := s.doctor(); strings.Contains(strings.ReplaceAll(faults, "needs no "+word, ""), word) {
		s.t.Fatalf("doctor says %q:\n%s", word, faults)
	}
}

// route makes the second network work from the named machines.
func (s *site) route(names ...string) {
	for _, name := range names {
		s.routed.Store(name, true)
	}
}

// block makes all firewalls drop these ports.
func (s *site) block(ports ...uint16) {
	for _, port := range ports {
		s.blocked.Store(port, true)
	}
}

func (s *site) isBlocked(to netip.AddrPort) bool {
	_, blocked := s.blocked.Load(to.Port())
	return blocked && !to.Addr().IsLoopback()
}

// listens reports whether a machine accepts connections from another one on a port.
func (s *site) listens(name string, port uint16) bool {
	conn, err := s.Network().Host(s.silent.Next()).Dial(s.t.Context(), netip.AddrPortFrom(s.Addr(name), port).String())
	if err == nil {
		conn.Close()
	}
	return err == nil
}

// siteNetwork is the network as one machine of a site sees it.
type siteNetwork struct {
	kith.Network
	site *site
	name string
}

// lead returns the address in package memnet that receives what this machine sends to an address.
func (n siteNetwork) lead(address string) string {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return address
	}

	ip := to.Addr()
	_, routed := n.site.routed.Load(n.name)
	switch {
	case n.site.isBlocked(to):
		ip = n.site.silent
	case ip.String() == docker0:
		ip = n.Network.(*memnet.Host).Addr()
	case routed && netip.MustParsePrefix("10.1.0.0/24").Contains(ip):
		ip = netip.AddrFrom4([4]byte{10, 0, 0, ip.As4()[3]})
	case !ip.IsLoopback() && !netip.MustParsePrefix("10.0.0.0/30").Contains(ip) && !n.site.rejects.Load():
		ip = n.site.silent
	}
	return netip.AddrPortFrom(ip, to.Port()).String()
}

func (n siteNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	return n.Network.Dial(ctx, n.lead(address))
}

func (n siteNetwork) ListenPacket(ctx context.Context, address string) (net.PacketConn, error) {
	conn, err := n.Network.ListenPacket(ctx, address)
	if err != nil {
		return nil, err
	}
	return sitePackets{conn, n}, nil
}

type sitePackets struct {
	net.PacketConn
	network siteNetwork
}

func (c sitePackets) WriteTo(b []byte, to net.Addr) (int, error) {
	return c.PacketConn.WriteTo(b, net.UDPAddrFromAddrPort(netip.MustParseAddrPort(c.network.lead(to.String()))))
}

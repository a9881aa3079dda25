//go:build linux

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/kith-go/kith/peers"
)

// hosts is a cluster that has one host for each node. All hosts are on one bridge.
type hosts struct {
	*cluster
	list      *peers.Peers
	voters    []string
	all       []*peers.Peer        // the names, ports and present addresses of all hosts
	blocked   map[[2]string]string // drop or reject what one host sends to another
	dropped   map[string][]string  // by host: nft expressions for incoming packets to drop
	redirects []string             // nft rules that send the connections of all hosts elsewhere
	impaired  map[string]bool      // hosts that need not serve during the present fault
	dns       nameServer
	logPipes  map[string]*logPipe
	loss      int      // per cent of all packets
	heals     []func() // end faults
	clients   sync.WaitGroup
}

// newHosts creates the hosts of n voters and two observers, which end with the test, and starts no node.
func newHosts(t *testing.T, n int) *hosts {
	t.Helper()
	list := &peers.Peers{}
	for i, name := range []string{"alpha", "bravo", "charlie", "delta", "echo"}[:n] {
		list.Peers = append(list.Peers, &peers.Peer{PID: uint32(i + 1), Name: name, IPAddr: fmt.Sprint("10.77.0.", i+1), Port: 6001})
	}
	all := list.Clone().Peers
	for _, p := range list.Peers[:n-1] { // the last one keeps its IP address in the list
		p.Hostname, p.IPAddr = p.Name+domain, ""
	}

	c := &hosts{
		cluster:  clusterOf(t, list),
		list:     list,
		all:      all,
		blocked:  make(map[[2]string]string),
		dropped:  make(map[string][]string),
		impaired: make(map[string]bool),
		logPipes: make(map[string]*logPipe),
	}
	c.voters, c.Observers = slices.Clone(c.Names), []string{"web-1", "web-2"}
	for i, name := range c.Observers {
		c.Names, c.all = append(c.Names, name), append(c.all, &peers.Peer{Name: name, IPAddr: fmt.Sprint("10.77.0.", 101+i)})
	}
	for _, name := range c.Names {
		c.logPipes[name] = c.newLogPipe(name)
	}
	c.Stderr = func(name string) *os.File { return c.logPipes[name].w }

	// "ip netns exec" gives each process mounts of its own.
	resolvConf := c.startNameServer()
	c.Command = func(name string) []string {
		return []string{
			"ip", "netns", "exec", name,
			"sh", "-euc", `mount --bind "$0" /etc/resolv.conf; exec "$@"`, resolvConf,
			"env", "GODEBUG=netdns=go", clock + "=" + c.clockPath(name),
		}
	}

	t.Cleanup(func() {
		c.heal() // a node cannot stop on a frozen disk
		c.Stop()
		for _, name := range c.Names {
			c.sh("ip link del %[1]s; ip netns del %[1]s; umount %[2]s", name, c.NodeDir(name)) // without the first the link would go later
		}
	})
	for _, p := range c.all {
		c.sh(`ip netns add %[1]s
			ip link add %[1]s type veth peer name eth0 netns %[1]s
			ip link set %[1]s master bridge up
			ip -n %[1]s addr add %[2]s/16 dev eth0
			ip -n %[1]s link set eth0 up
			ip -n %[1]s link set lo up
			mkdir %[3]s
			truncate -s 600M %[3]s.img
			mkfs.ext4 -q -m0 %[3]s.img
			mount -o loop %[3]s.img %[3]s
			rm %[3]s.img
			rmdir %[3]s/lost+found`, p.Name, p.IPAddr, c.NodeDir(p.Name))
	}
	return c
}

// clock is the environment variable with the path of the file that makes a node's clock wrong; see
// testdata/hosts_clock_test.go.
const clock = "KITH_HOSTS_CLOCK"

func (c *hosts) clockPath(name string) string { return c.NodeDir(name) + ".clock" }

// sh runs a script that must not fail.
func (c *hosts) sh(format string, args ...any) {
	c.T.Helper()
	script := fmt.Sprintf(format, args...)
	if out, err := exec.Command("sh", "-euc", script).CombinedOutput(); err != nil {
		c.T.Errorf("%s: %v: %s", script, err, out)
	}
}

func (c *hosts) peer(name string) *peers.Peer {
	i := slices.IndexFunc(c.all, func(p *peers.Peer) bool { return p.Name == name })
	return c.all[i]
}

// impair notes that hosts need not serve until endFaults, and returns their names as one text.
func (c *hosts) impair(names ...string) string {
	for _, name := range names {
		c.impaired[name] = true
	}
	return strings.Join(names, " ")
}

// sound returns the hosts that must serve during the present fault: none, unless a majority of the
// voters is among them.
func (c *hosts) sound() []string {
	impaired := func(name string) bool { return c.impaired[name] }
	if len(slices.DeleteFunc(slices.Clone(c.voters), impaired)) <= len(c.voters)/2 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(c.Names), impaired)
}

// cut separates hosts from the others. How is "drop" or "reject".
func (c *hosts) cut(how string, names ...string) string {
	for _, name := range names {
		for _, other := range c.Names {
			if !slices.Contains(names, other) {
				c.blocked[[2]string{name, other}] = how
				c.blocked[[2]string{other, name}] = how
			}
		}
	}
	return c.impair(names...)
}

// filter applies loss, dropped, blocked and redirects. Packets are dropped where they arrive, and rejected
// where they are sent, so that the kernel there closes the connection.
func (c *hosts) filter() {
	c.T.Helper()
	redirects := ""
	for _, rule := range c.redirects {
		redirects += "oif eth0 " + rule + "; "
	}

	for _, name := range c.Names {
		in, out := fmt.Sprintf("iif eth0 numgen random mod 100 < %d drop; ", c.loss), ""
		for _, match := range c.dropped[name] {
			in += match + " drop; "
		}
		for pair, how := range c.blocked {
			if pair[1] == name && how == "drop" {
				in += "ip saddr " + c.peer(pair[0]).IPAddr + " drop; "
			} else if pair[0] == name && how == "reject" {
				to := "ip daddr " + c.peer(pair[1]).IPAddr
				out += to + " meta l4proto tcp reject with tcp reset; " + to + " reject; "
			}
		}
		c.sh(`ip netns exec %s nft "flush ruleset; table inet hosts {
			chain in { type filter hook input priority 0; %s }
			chain out { type filter hook output priority 0; %s }
			chain redirects { type nat hook output priority -100; %s }
			}"`, name, in, out, redirects)
	}
}

// pause pauses nodes until endFaults.
func (c *hosts) pause(names ...string) string {
	for _, name := range names {
		if p := c.Node(name); p != nil {
			p.Pause()
			c.ClientsStopped(name)
		}
	}
	return c.impair(names...)
}

// fill fills the disks of hosts until endFaults.
func (c *hosts) fill(names ...string) string {
	for _, name := range names {
		ballast := filepath.Join(c.NodeDir(name), "ballast")
		c.sh(`free=$(df -k --output=avail %[1]s | tail -1)
			fallocate -l $((free-2048))K %[2]s || true
			cat /dev/zero >>%[2]s 2>/dev/null || true`, c.NodeDir(name), ballast)
		c.heals = append(c.heals, func() { os.Remove(ballast) })
	}
	return c.impair(names...)
}

// move gives a host another address. The list of peers or DNS follows when the fault ends, and then
// the node starts again, since it keeps its address for as long as it runs.
func (c *hosts) move(name string) string {
	addr := c.changeAddress(name)
	if p := c.list.Peers[slices.Index(c.voters, name)]; p.IPAddr != "" {
		p.IPAddr = addr
	}

	c.heals = append(c.heals, func() {
		c.WritePeers(c.list)
		c.Kill(name)
	})
	return c.impair(name) + " to " + addr
}

// changeAddress replaces the address of a host's interface, and returns the new one.
func (c *hosts) changeAddress(name string) string {
	p := c.peer(name)
	old := p.IPAddr
	var subnet, host int
	fmt.Sscanf(old, "10.77.%d.%d", &subnet, &host)
	p.IPAddr = fmt.Sprintf("10.77.%d.%d", (subnet+1)%255, host)
	c.sh("ip -n %[1]s addr del %[2]s/16 dev eth0; ip -n %[1]s addr add %[3]s/16 dev eth0", name, old, p.IPAddr)
	return p.IPAddr
}

// heal calls the functions that end faults.
func (c *hosts) heal() {
	for _, heal := range c.heals {
		heal()
	}
	c.heals = nil
}

// endFaults ends all faults. It does not wait until the hosts serve again.
func (c *hosts) endFaults() {
	clear(c.blocked)
	clear(c.dropped)
	clear(c.impaired)
	c.loss, c.redirects = 0, nil
	c.filter()
	c.publishNames()
	c.heal()
	for _, name := range c.Names {
		if p := c.Node(name); p != nil {
			p.Resume()
		} else {
			c.Start(name)
		}
	}
}

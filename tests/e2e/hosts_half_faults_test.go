//go:build linux

package e2e

import (
	"bufio"
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
)

// halfFaults leave the processes running, and let them answer heartbeats.
var halfFaults = []fault{
	{"large packets of the leader dropped", func(c *hosts, rng *rand.Rand) string {
		leader := c.impair(c.leader())
		for _, other := range c.Others(leader) {
			c.drop(other, "ip saddr %s meta length > 1400", c.peer(leader).IPAddr)
		}
		return leader
	}},
	{"one link of the leader cut", func(c *hosts, rng *rand.Rand) string {
		leader, follower := c.leaderAndFollower(rng)
		c.blocked[[2]string{leader, follower}] = "drop"
		c.blocked[[2]string{follower, leader}] = "drop"
		return leader + " " + follower
	}},
	{"slow link", func(c *hosts, rng *rand.Rand) string {
		leader, follower := c.leaderAndFollower(rng)
		c.drop(c.impair(follower), "ip saddr %s limit rate over 50 kbytes/second burst 70 kbytes", c.peer(leader).IPAddr)
		return leader + " to " + follower
	}},
	{"control port of the leader blocked", func(c *hosts, rng *rand.Rand) string {
		leader := c.impair(c.leader())
		c.drop(leader, "meta l4proto { tcp, udp } th dport %d", c.peer(leader).Control())
		return leader
	}},
	{"message port of the leader blocked", func(c *hosts, rng *rand.Rand) string {
		leader := c.leader()
		c.drop(leader, "tcp dport %d", c.peer(leader).Port)
		return leader
	}},
	{"disk of the leader hangs", func(c *hosts, rng *rand.Rand) string { return c.hangDisk(c.leader()) }},
	{"disk of the leader full", func(c *hosts, rng *rand.Rand) string { return c.fill(c.leader()) }},
	{"logs blocked and leader killed", func(c *hosts, rng *rand.Rand) string {
		for _, name := range c.Names {
			c.heals = append(c.heals, c.logPipes[name].block())
		}
		return c.kill(c.leader())
	}},
	{"DNS silent and connections reset", func(c *hosts, rng *rand.Rand) string { return c.silenceDNS() }},
	{"DNS stale and voters replaced", func(c *hosts, rng *rand.Rand) string { return c.replaceNamed() }},
}

// isExclusive reports whether a fault cannot be combined with another one. A process that waits for
// a frozen disk cannot be killed, and hosts that move would have to follow the other fault's rules.
// A strain shows what it costs by itself.
func (f fault) isExclusive() bool {
	isStrain := slices.ContainsFunc(strains, func(s fault) bool { return s.name == f.name })
	return isStrain || strings.HasSuffix(f.name, "hangs") || strings.HasSuffix(f.name, "replaced")
}

// leaderAndFollower returns the leader and another voter.
func (c *hosts) leaderAndFollower(rng *rand.Rand) (leader, follower string) {
	leader = c.leader()
	others := slices.DeleteFunc(slices.Clone(c.voters), func(name string) bool { return name == leader })
	return leader, others[rng.IntN(len(others))]
}

// drop makes a host drop the incoming packets that match an expression of nft, until endFaults.
func (c *hosts) drop(name, format string, args ...any) {
	c.dropped[name] = append(c.dropped[name], fmt.Sprintf(format, args...))
}

// freezeScript freezes the file system at $1 until its standard input ends. So the disk also thaws
// if the test is killed. It refuses all but the root of a loop device.
const freezeScript = `findmnt -no SOURCE -M "$1" | grep -q ^/dev/loop
fsfreeze -f "$1"
echo frozen
read -r _ || true
fsfreeze -u "$1"`

// hangDisk makes all writes to the disk of a host block until endFaults.
func (c *hosts) hangDisk(name string) string {
	c.T.Helper()
	cmd := exec.Command("sh", "-euc", freezeScript, "sh", c.NodeDir(name))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C must not end it
	in, _ := cmd.StdinPipe()                              // Start fails, too
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		c.T.Fatal(err)
	}

	c.heals = append(c.heals, func() {
		in.Close()
		if err := cmd.Wait(); err != nil {
			c.T.Errorf("freezing the disk of %s: %v", name, err)
		}
	})
	bufio.NewReader(out).ReadString('\n')
	return c.impair(name)
}

// logPipe is the standard error of a host's node, with a collector that can hang.
type logPipe struct {
	w       *os.File
	resumed atomic.Pointer[chan struct{}] // nil unless the collector hangs; closed to end that
}

// newLogPipe returns a pipe to the log of a node. It ends with the test.
func (c *hosts) newLogPipe(name string) *logPipe {
	c.T.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		c.T.Fatal(err)
	}
	log, err := os.OpenFile(c.LogPath(name), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		c.T.Fatal(err)
	}

	p := &logPipe{w: w}
	var collector sync.WaitGroup
	collector.Go(func() {
		defer r.Close()
		defer log.Close()
		for chunk := make([]byte, 4096); ; {
			n, err := r.Read(chunk)
			if err != nil {
				return
			}
			p.await()
			log.Write(bytes.ReplaceAll(chunk[:n], []byte{0}, nil))
		}
	})
	c.T.Cleanup(func() {
		w.Close()
		collector.Wait()
	})
	return p
}

// await blocks while the collector hangs.
func (p *logPipe) await() {
	if resumed := p.resumed.Load(); resumed != nil {
		<-*resumed
	}
}

// block makes the collector hang and fills the pipe, until heal is called.
func (p *logPipe) block() (heal func()) {
	resumed := make(chan struct{})
	if !p.resumed.CompareAndSwap(nil, &resumed) {
		return func() {} // it is blocked already
	}

	var filler sync.WaitGroup
	filler.Go(func() { p.w.Write(make([]byte, 2<<20)) }) // more than any pipe holds
	return func() {
		p.resumed.Store(nil)
		close(resumed)
		filler.Wait()
	}
}

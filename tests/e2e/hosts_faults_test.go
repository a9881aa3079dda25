//go:build linux

package e2e

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"time"
)

// fault breaks something. Begin returns the hosts that it affects; hosts.endFaults ends it.
type fault struct {
	name  string
	begin func(c *hosts, rng *rand.Rand) string
}

// faults leave a majority able to serve, unless their name begins with "all".
var faults = []fault{
	{"minority cut off", func(c *hosts, rng *rand.Rand) string { return c.cut("drop", c.minority(rng)...) }},
	{"leader cut off", func(c *hosts, rng *rand.Rand) string { return c.cut("drop", c.leader()) }},
	{"holder cut off", func(c *hosts, rng *rand.Rand) string { return c.cut("drop", c.holder(rng)) }},
	{"one-way partition", (*hosts).cutOneWay},
	{"ring", (*hosts).cutRing},
	{"packet loss", func(c *hosts, rng *rand.Rand) string {
		c.loss = 20
		c.impair(c.Names...)
		return "20 %"
	}},
	{"firewall refuses", func(c *hosts, rng *rand.Rand) string { return c.cut("reject", c.holder(rng)) }},
	{"firewall closes and refuses", func(c *hosts, rng *rand.Rand) string {
		name := c.cut("reject", c.holder(rng))
		c.filter()
		for _, other := range c.Others(name) {
			c.sh("ip netns exec %s ss -K dst %s >/dev/null 2>&1", other, c.peer(name).IPAddr)
		}
		return name
	}},
	{"proxy dies", (*hosts).killProxy},
	{"minority paused", func(c *hosts, rng *rand.Rand) string { return c.pause(c.minority(rng)...) }},
	{"leader paused", func(c *hosts, rng *rand.Rand) string { return c.pause(c.leader()) }},
	{"holder paused", func(c *hosts, rng *rand.Rand) string { return c.pause(c.holder(rng)) }},
	{"minority killed", func(c *hosts, rng *rand.Rand) string { return c.kill(c.minority(rng)...) }},
	{"leader killed", func(c *hosts, rng *rand.Rand) string { return c.kill(c.leader()) }},
	{"holder killed", func(c *hosts, rng *rand.Rand) string { return c.kill(c.holder(rng)) }},
	{"observer killed", func(c *hosts, rng *rand.Rand) string { return c.kill(c.Observers[rng.IntN(2)]) }},
	{"observers paused", func(c *hosts, rng *rand.Rand) string { return c.pause(c.Observers...) }},
	{"observers cut off", func(c *hosts, rng *rand.Rand) string { return c.cut("drop", c.Observers...) }},
	{"observer cut off from the leader", func(c *hosts, rng *rand.Rand) string {
		c.blocked[[2]string{c.leader(), c.Observers[0]}] = "drop"
		return c.impair(c.Observers[0])
	}},
	{"all killed", func(c *hosts, rng *rand.Rand) string { return c.kill(c.Names...) }},
	{"disks of a minority full", func(c *hosts, rng *rand.Rand) string { return c.fill(c.minority(rng)...) }},
	{"all disks full", func(c *hosts, rng *rand.Rand) string { return c.fill(c.Names...) }},
	{"disk lost", func(c *hosts, rng *rand.Rand) string { return c.loseDisk(c.minority(rng)[0]) }},
	{"removed from the list", func(c *hosts, rng *rand.Rand) string { return c.remove(c.minority(rng)[0]) }},
	{"address changed", func(c *hosts, rng *rand.Rand) string { return c.move(c.minority(rng)[0]) }},
}

// minority returns less than half of the voters.
func (c *hosts) minority(rng *rand.Rand) (names []string) {
	for _, i := range rng.Perm(len(c.voters))[:1+rng.IntN((len(c.voters)-1)/2)] {
		names = append(names, c.voters[i])
	}
	return names
}

// leader returns the leader's name as far as any node knows it.
func (c *hosts) leader() string {
	for _, name := range c.Names {
		if s, ok := c.Status(name); ok && s.Leader != "" {
			return s.Leader
		}
	}
	return c.Names[0]
}

// shared is the lock for which all hosts compete.
var shared = Queue{Name: "shared", Limit: 1}

// holder returns a host that has acquired the shared lock. A client there writes under it until
// the lock is lost, or until the fault ends.
func (c *hosts) holder(rng *rand.Rand) string {
	i := rng.IntN(len(c.Names))
	h, err := c.Contender(i).Acquire(shared, 5*time.Second)
	if err != nil { // because of another fault at the same time
		return c.Names[i]
	}
	ctx, stop := context.WithCancel(c.T.Context())
	c.heals = append(c.heals, stop)
	c.clients.Go(func() {
		for ctx.Err() == nil {
			h.Write(ctx)
			sleep(ctx, 10*time.Millisecond)
		}
		h.Release()
	})
	return c.Names[i]
}

func (c *hosts) cutOneWay(rng *rand.Rand) string {
	name, side := []string{c.leader(), c.minority(rng)[0]}[rng.IntN(2)], rng.IntN(2)
	c.cut("drop", name)
	maps.DeleteFunc(c.blocked, func(pair [2]string, _ string) bool { return pair[side] == name })
	return name + []string{" cannot receive", " cannot send"}[side]
}

// cutRing leaves each voter connected to two others; of five, no two see the same majority.
func (c *hosts) cutRing(rng *rand.Rand) string {
	order := rng.Perm(len(c.voters))
	for i := range order {
		a, b := c.Names[order[i]], c.Names[order[(i+2)%len(order)]]
		if len(order) > 3 || i == 0 {
			c.blocked[[2]string{a, b}] = "drop"
			c.blocked[[2]string{b, a}] = "drop"
		}
	}
	c.impair(c.Names...)
	return fmt.Sprint(order)
}

// loseDisk kills a node and deletes its state: it returns as a new member.
func (c *hosts) loseDisk(name string) string {
	c.Kill(name)
	c.sh("find %s -mindepth 1 -delete", c.NodeDir(name))
	return c.impair(name)
}

// remove drops a peer from all files until endFaults. Its node runs on, and may lose its vote.
func (c *hosts) remove(name string) string {
	reduced := c.list.Clone()
	if err := reduced.Remove(name); err != nil {
		c.T.Error(err)
	}
	c.WritePeers(reduced)
	c.heals = append(c.heals, func() { c.WritePeers(c.list) })
	return c.impair(name)
}

func (c *hosts) kill(names ...string) string {
	c.Kill(names...)
	return c.impair(names...)
}

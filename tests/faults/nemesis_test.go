package faults_test

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

// nemesis injects random faults.
type nemesis struct {
	c      *kithtest.Cluster
	names  []string
	chance *rand.Rand
	onStop func(name string) // called before a process ends, if not nil

	onRemove func(name string) (done func()) // encloses the command that removes a node, if not nil
}

func (m *nemesis) randomNode() string { return m.names[m.chance.IntN(len(m.names))] }

func (m *nemesis) running(name string) bool {
	return slices.ContainsFunc(m.c.Nodes(), func(n *kith.Node) bool { return n.Name() == name })
}

// run injects faults until ctx ends.
func (m *nemesis) run(ctx context.Context) {
	for {
		select {
		case <-time.After(time.Duration(200+m.chance.IntN(1500)) * time.Millisecond):
		case <-ctx.Done():
			return
		}
		m.injectFault()
	}
}

func (m *nemesis) injectFault() {
	name := m.randomNode()
	switch m.chance.IntN(24) {
	case 0, 1:
		m.stop(name, m.c.Kill)
	case 2, 3:
		m.stop(name, m.c.PowerOff)
	case 4: // all nodes
		for _, n := range m.names {
			m.stop(n, m.c.PowerOff)
		}
	case 5:
		m.c.Pause(name)
		m.afterWhile(func() { m.c.Resume(name) })
	case 6:
		m.c.Cut(name, m.randomNode())
		m.afterWhile(m.c.Heal)
	case 7:
		m.c.Partition([]string{name})
		m.afterWhile(m.c.Heal)
	case 8:
		m.c.Partition([]string{name, m.randomNode()})
		m.afterWhile(m.c.Heal)
	case 9: // the leader
		for _, n := range m.c.Nodes() {
			if s := n.Status().Consensus; s != nil && s.State == "leader" {
				m.stop(n.Name(), m.c.Kill)
				break
			}
		}
	case 10: // longer than its session
		m.c.Pause(name)
		time.Sleep(kith.MinSessionTTL + time.Duration(m.chance.IntN(2000))*time.Millisecond)
		m.c.Resume(name)
	case 11: // wall clocks are wrong
		m.c.SetWallClock(name, []time.Duration{-time.Hour, 0, time.Hour}[m.chance.IntN(3)])
	case 12: // it leaves, if it can
		if m.running(name) {
			m.c.Node(name).Leave(context.Background())
		}
	case 13, 14:
		m.loseDisk(name)
	case 15, 16:
		m.removePeer(name)
	case 17, 18, 19:
		m.failInPart(name)
	case 20:
		m.replaceBehindStaleDNS(name)
	case 21:
		m.losePowerBehindCommit()
	case 22:
		m.reject(name)
	case 23:
		m.killProxy(name)
	}
	for _, n := range m.names {
		switch {
		case m.running(n) || m.chance.IntN(2) != 0:
		case !isObserver(m.c, n):
			m.c.Restart(n)
		case m.hasLeader(): // else its Start would wait for voters that only this goroutine starts
			host := m.c.Network().Host(m.c.Addr(n))
			host.PowerOn()
			host.Start()
			_, _ = m.c.TryStart(n) // the leader may have been about to step down; healAll starts it then
		}
	}
}

// failInPart applies a half fault, for up to twice as long as other faults.
func (m *nemesis) failInPart(name string) {
	fault, other := halfFaults[m.chance.IntN(len(halfFaults))], m.randomNode()
	if m.running(name) && other != name {
		fault.apply(m.c, name, other)
		time.Sleep(time.Duration(m.chance.IntN(3000)) * time.Millisecond)
		m.afterWhile(m.c.Heal)
	}
}

// reject puts a node behind a firewall that answers with resets, sometimes also on idle connections.
func (m *nemesis) reject(name string) {
	m.c.Network().Reject(m.c.Addr(name))
	if m.chance.IntN(2) == 0 {
		m.c.ResetConnections(name)
	}
	m.afterWhile(m.c.Heal)
}

// killProxy puts the control port of a node behind a proxy, which then dies.
func (m *nemesis) killProxy(name string) {
	if m.running(name) {
		port := m.c.Node(name).Status().ControlAddr
		sim.PutBehindProxy(m.c, m.c.Node(name))
		m.c.Network().KillProxy(port)
		m.afterWhile(m.c.Heal)
	}
}

// replaceBehindStaleDNS starts a member at another address, while its name leads to the former one.
func (m *nemesis) replaceBehindStaleDNS(name string) {
	if p, err := m.c.Peers().Get(name); err != nil || p.IPAddr != "" {
		return
	}

	m.c.FreezeDNS()
	m.stop(name, m.c.Kill)
	m.c.Move(name)
	m.c.Restart(name)
	m.afterWhile(m.c.Heal)
}

func isObserver(c *kithtest.Cluster, name string) bool {
	_, err := c.Peers().Get(name)
	return err != nil
}

func (m *nemesis) hasLeader() bool {
	time.Sleep(100 * time.Millisecond) // for Status
	return slices.ContainsFunc(m.c.Nodes(), func(n *kith.Node) bool { return n.Status().Consensus.State == "leader" })
}

func (m *nemesis) stop(name string, how func(string)) {
	if m.running(name) {
		if m.onStop != nil {
			m.onStop(name)
		}
		how(name)
	}
}

// loseDisk replaces the disk of a node, unless others have lost theirs and are not voters again: the state would be lost with
// a majority of the disks.
func (m *nemesis) loseDisk(name string) {
	var voters, own []uint64
	for _, n := range m.c.Nodes() {
		s := n.Status().Consensus
		if !s.Observer {
			own = append(own, s.RaftID)
		}
		if s.State == "leader" {
			if voters = nil; len(s.Pending) > 0 { // a majority of the former voters may be needed
				return
			}
			for _, member := range s.Members {
				if member.Voter {
					voters = append(voters, member.RaftID)
				}
			}
		}
	}
	slices.Sort(own)
	if len(own) == len(m.c.Peers().Peers) && slices.Equal(own, voters) {
		m.stop(name, m.c.Kill)
		m.c.Wipe(name)
	}
}

// removePeer removes a node from the cluster for a while, by a command on another member.
func (m *nemesis) removePeer(name string) {
	i := slices.IndexFunc(m.c.Nodes(), func(n *kith.Node) bool {
		return n.Name() != name && slices.Contains([]string{"leader", "follower"}, n.Status().Consensus.State)
	})
	if i < 0 {
		return
	}
	list := m.c.Peers()
	list.Remove(name)
	edit := func(on *kith.Node, list *peers.Peers) bool {
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		defer cancel()
		return sim.EditTo(ctx, on, list) == nil
	}

	done := func() {}
	if m.onRemove != nil {
		done = m.onRemove(name)
	}
	edit(m.c.Nodes()[i], list) // it may take effect in spite of an error
	done()

	m.afterWhile(func() {
		for range 100 {
			if slices.ContainsFunc(m.c.Nodes(), func(n *kith.Node) bool { return n.Name() != name && edit(n, m.c.Peers()) }) {
				return
			}
			time.Sleep(time.Second)
		}
	})
}

// afterWhile sleeps for a random time, then calls undo.
func (m *nemesis) afterWhile(undo func()) {
	time.Sleep(time.Duration(100+m.chance.IntN(3000)) * time.Millisecond)
	undo()
}

// losePowerBehindCommit lets the leader commit while its disk stores nothing. Then the leader loses
// power, and each other node may.
func (m *nemesis) losePowerBehindCommit() {
	nodes := m.c.Nodes()
	i := slices.IndexFunc(nodes, func(n *kith.Node) bool { return n.Status().Consensus.State == "leader" })
	if i < 0 {
		return
	}

	leader := nodes[i].Name()
	m.c.HangDisk(leader)
	time.Sleep(time.Duration(100+m.chance.IntN(1800)) * time.Millisecond)
	m.stop(leader, m.c.PowerOff)
	m.c.Disk(leader).Heal()

	for _, name := range m.names {
		if m.chance.IntN(3) == 0 {
			m.stop(name, m.c.PowerOff)
		}
	}
}

package impatient

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

// operationCalls change the cluster, and then restore it. They run one at a time, on the goroutine of
// the test.
var operationCalls = []call{
	{"kith.Start", func(c *caller) error {
		c.stop()
		defer c.restart() // it fails if the ports or the directory are still in use

		cfg, _ := c.configs.Load(c.Name())
		node, err := kith.Start(c.ctx(), cfg.(kith.Config))
		return c.undo(err, func(context.Context) error { return node.Close() })
	}},
	{"Node.Leave", func(c *caller) error {
		defer c.restart()
		return c.ended(c.Leave(c.ctx()))
	}},
	{"Node.Close, during Leave", func(c *caller) error {
		defer c.restart()
		context.AfterFunc(c.ctx(), func() { c.Close() })
		return c.ended(c.Leave(c.patient))
	}},
	{"Node.Retire", func(c *caller) error {
		if c.index == voters { // the observer has no entry
			defer c.restart()
			return c.ended(c.Retire(c.ctx()))
		}

		retired := c.replica
		defer retired.replace(c.id)
		err := c.hideCause(c.ended(c.Retire(c.ctx())))
		c.replica = c.next()
		return c.claimNow(err, func() bool { return !c.isListed(retired.Name()) })
	}},

	{"Node.EditPeers", func(c *caller) error {
		return c.listed(c.EditPeers(c.ctx(), c.addSpare))
	}},
	{"Node.SetPeers", func(c *caller) error {
		voter, list := c.replicas[c.index%voters].Load(), c.cluster.Peers()
		check(c.addSpare(list))
		defer voter.SetPeers(c.patient, c.cluster.Peers())

		err := c.hideCause(voter.SetPeers(c.ctx(), list))
		if own, _, _ := voter.PeersLists(); own.Diff(list).Empty() != (err == nil) {
			c.t.Errorf("the node's own list does not fit the result %v", err)
		}
		return err
	}},
	{"client.SetPeer", func(c *caller) error { return c.listed(errOf(c.client.SetPeer(c.ctx(), c.id, c.spare()))) }},
	{"client.RemovePeer", func(c *caller) error {
		defer c.removeSpares()
		check(c.EditPeers(c.patient, c.addSpare))
		return c.claimNow(errOf(c.client.RemovePeer(c.ctx(), c.id)), func() bool { return !c.isListed(c.id) })
	}},

	{"Node.TransferLeader", func(c *caller) error {
		follower := sim.NodeByRole(c.t, c.cluster, "follower")
		return c.TransferLeader(c.ctx(), follower.Name())
	}},
	{"Node.DrainShards", func(c *caller) error {
		defer c.UndrainShards(c.patient, c.peer())
		return c.DrainShards(c.ctx(), c.peer())
	}},
	{"Node.UndrainShards", func(c *caller) error {
		defer c.UndrainShards(c.patient, c.peer())
		check(c.DrainShards(c.patient, c.peer()))
		return c.UndrainShards(c.ctx(), c.peer())
	}},
}

// ended checks that a stop has closed the node, whatever err is.
func (c *caller) ended(err error) error {
	if c.finish(); !errors.Is(context.Cause(c.Context()), kith.ErrClosed) {
		c.errorf("the node's context has the cause %v", context.Cause(c.Context()))
	}
	return err
}

func (r *replica) restart() {
	r.stop()
	r.run(r.cluster.Restart(r.Name()))
	r.awaitVoters()
}

// replace removes a voter for good, and adds a new one.
func (r *replica) replace(name string) {
	r.stop()
	list := r.cluster.Peers()
	check(list.Remove(r.Name()))
	r.cluster.SetPeers(list)

	r.run(r.cluster.Add("node" + name[2:]))
	r.awaitVoters()
}

// awaitVoters waits until the cluster tolerates the loss of a node again.
func (s *site) awaitVoters() {
	var want []string
	for _, p := range s.cluster.Peers().Peers {
		want = append(want, p.Name)
	}
	slices.Sort(want)

	for _, node := range s.cluster.Nodes() {
		s.cluster.Await("all peers vote", func() bool { return slices.Equal(slices.Sorted(slices.Values(sim.VoterNames(node))), want) })
	}
	sim.AwaitReady(s.t, s.cluster)
}

// spare returns a peer with the name c.id that never starts.
func (c *caller) spare() *peers.Peer {
	addr := netip.MustParseAddrPort(c.newAddr())
	return &peers.Peer{Name: c.id, PID: uint32(addr.Port()), IPAddr: addr.Addr().String(), Port: addr.Port()}
}

func (c *caller) addSpare(list *peers.Peers) error {
	list.Peers = append(list.Peers, c.spare())
	return nil
}

func (c *caller) removeSpares() {
	check(c.EditPeers(c.patient, func(list *peers.Peers) error {
		list.Peers = slices.DeleteFunc(list.Peers, func(p *peers.Peer) bool { return idPattern.MatchString(p.Name) })
		return nil
	}))
}

// listed claims the outcome of a call that adds the spare peer, and removes that.
func (c *caller) listed(err error) error {
	defer c.removeSpares()
	return c.claimNow(err, func() bool { return c.isListed(c.id) })
}

// isListed reports whether the list that the cluster has agreed on has a peer.
func (c *caller) isListed(name string) (found bool) {
	check(c.EditPeers(c.patient, func(list *peers.Peers) error {
		found = errOf(list.Get(name)) == nil
		return nil
	}))
	return found
}

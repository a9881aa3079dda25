package raftnode

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/base/timeline"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// runObserver is the counterpart of Node.run for an observer. An observer follows only the cluster
// that has accepted it, because a newly formed cluster would issue the same fencing tokens again.
func (n *Node) runObserver() {
	first, err := n.findMember()
	if err != nil {
		return
	}
	clusterID := n.cfg.Joined

	cfg := n.replicaConfig(&statepb.Cluster{Id: clusterID}, 0)
	replica := consensus.Observe(cfg, consensus.ObserverConfig{
		Addr:        n.link.Addr().String(),
		MessagePort: n.cfg.MessagePort(),
		First:       first,
		Seek:        func(ctx context.Context) (net.Conn, link.Identity, error) { return n.dialAnyMember(ctx, link.Observe) },
	})
	n.log.Info("observer of the cluster", "cluster_id", clusterID)

	if err := n.serve(n.currentRun(), replica); n.running.Err() == nil {
		n.log.Error("this observer has stopped following the cluster", "error", err)
		n.cfg.Timeline.Add(timeline.Event{Kind: timeline.Node, Text: "it has stopped following the cluster", Cause: err.Error()})
		n.endRun(err, true)
	}
}

// findMember blocks until this node has met a member of its cluster, or is closed.
func (n *Node) findMember() (link.Identity, error) {
	select {
	case other := <-n.firstMet: // gossip has already met a member
		return other, nil
	default:
	}

	backoff := retry.Backoff{Min: 20 * time.Millisecond, Max: time.Second}
	for {
		_, other, err := n.dialAnyMember(n.running, link.Probe)
		if err == nil && n.rank(other) == ownMember {
			n.set(func() { n.problem = "" })
			return other, nil
		}
		if err == nil {
			err = fmt.Errorf("%s is not a member of cluster %s; if that was restored or formed anew, restart this observer",
				other.Name, n.cfg.Joined)
		}

		n.set(func() { n.problem = "this observer looks for its cluster: " + err.Error() })
		if !backoff.Sleep(n.running) {
			return other, context.Cause(n.running)
		}
	}
}

const (
	// seekWidth is how many nodes dialAnyMember tries. seekStagger is how long it waits for an
	// answer before it also dials the next node.
	seekWidth   = 8
	seekStagger = 500 * time.Millisecond
)

// dialAnyMember connects to a node that may be a member: a listed peer, a node that gossip knows,
// or a node at an address from Config.Join. It tries several in random order, and returns the first
// member of this observer's cluster. If there is none, it returns the most useful answer; see the
// type rank.
func (n *Node) dialAnyMember(ctx context.Context, purpose link.Purpose) (net.Conn, link.Identity, error) {
	addrs := n.possibleMembers()
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	addrs = addrs[:min(len(addrs), seekWidth)]

	type answer struct {
		conn  net.Conn
		other link.Identity
		err   error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	answers := make(chan answer)
	best := answer{err: errors.New("it knows no other node")}
	for pending := 0; pending > 0 || len(addrs) > 0; {
		if len(addrs) > 0 {
			call := link.Call{Addr: addrs[0], Purpose: purpose}
			addrs, pending = addrs[1:], pending+1
			go func() {
				conn, other, err := n.link.Dial(ctx, call)
				answers <- answer{conn, other, err}
			}()
		}

		var next <-chan time.Time
		if len(addrs) > 0 {
			next = time.After(seekStagger)
		}
		select {
		case <-next:
		case a := <-answers:
			pending--
			if best.err != nil || n.rank(a.other) > n.rank(best.other) {
				a, best = best, a
			}
			if a.conn != nil {
				link.HangUp(a.conn)
			}
			if n.rank(best.other) == ownMember {
				addrs = nil
				cancel()
			}
		}
	}
	return best.conn, best.other, best.err
}

// rank says how useful a node that has answered is to an observer. Higher is better.
type rank int

const (
	notMember rank = iota
	foreignMember
	ownMember
)

func (n *Node) rank(other link.Identity) rank {
	switch {
	case other.RaftID == 0:
		return notMember
	case other.ClusterID != n.cfg.Joined:
		return foreignMember
	}
	return ownMember
}

func (n *Node) possibleMembers() []string {
	addrs := slices.Clone(n.cfg.JoinAddrs)
	for _, p := range n.others() {
		addrs = append(addrs, p.ControlEndpoint())
	}
	for name, addr := range n.cfg.Contacts() {
		if name != n.cfg.Name {
			addrs = append(addrs, addr)
		}
	}

	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// Observer is an observer that is registered in the replicated state.
type Observer struct {
	Name        string
	Addr        netip.AddrPort // of its control port
	MessagePort uint16
	Incarnation uint64
}

// Observers returns the observers in this node's copy of the state, sorted by name. If several have
// the same name, it returns only the latest. It does not block.
func (n *Node) Observers() []Observer {
	replica := n.current()
	if replica == nil {
		return nil
	}

	var all []Observer
	for _, o := range replica.Observers() {
		if last := len(all) - 1; last >= 0 && all[last].Name == o.Name {
			all = all[:last]
		}
		addr, _ := netip.ParseAddrPort(o.Addr) // the state machine has checked it
		all = append(all, Observer{o.Name, addr, o.MessagePort, uint64(o.Incarnation)})
	}
	return all
}

// WatchObservers returns a channel that receives a value after observers were added or removed.
func (n *Node) WatchObservers() (changed <-chan uint64, cancel func()) {
	return n.notifier.Subscribe(consensus.ObserversKey)
}

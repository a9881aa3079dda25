package raftnode

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/net/link"
)

const (
	// probeTimeout bounds the search at the addresses to join.
	probeTimeout = time.Second
	// The pause between two checks of the addresses to join doubles from firstCheck to lastCheck.
	firstCheck = 2 * time.Second
	lastCheck  = time.Minute
)

// probe returns the nodes that answer at addrs, sorted by name. It does not dial the addresses in
// skip.
func (n *Node) probe(ctx context.Context, addrs []string, skip ...string) []link.Identity {
	ctx, cancel := n.cfg.Late.WithTimeout(ctx, probeTimeout, late.Handshake)
	defer cancel()

	found := n.link.ProbeAll(ctx, addrs, skip...)
	return slices.SortedFunc(maps.Values(found), func(a, b link.Identity) int { return cmp.Compare(a.Name, b.Name) })
}

// watchJoinAddrs checks the addresses to join until the node is closed. Two clusters can form while
// the network is split, and nothing else makes them meet.
func (n *Node) watchJoinAddrs() {
	for pause := firstCheck; len(n.cfg.JoinAddrs) > 0 && wakeup.Sleep(n.running, pause); pause = min(2*pause, lastCheck) {
		// In a healthy cluster, this leaves no address to dial.
		skip := []string{n.link.Addr().String()}
		for name, addr := range n.cfg.Contacts() {
			if n.cfg.Alive(name) {
				skip = append(skip, addr)
			}
		}
		n.checkJoinAddrs(n.running, skip)
	}
}

// CheckJoinAddrs updates [Node.JoinWarnings] and [Node.RemovalWitness] now. It blocks for one
// second at most, or three seconds without a leader. Scheduling delays extend these limits.
func (n *Node) CheckJoinAddrs(ctx context.Context) { n.checkJoinAddrs(ctx, nil) }

func (n *Node) checkJoinAddrs(ctx context.Context, skip []string) {
	own, remedy := n.cfg.Joined, "restart this node with only its addresses"
	if !n.cfg.Observer {
		record := n.bootstrap.Identity().Record
		if record == nil {
			return
		}
		own, remedy = record.ClusterID, fmt.Sprintf("stop this node, move %s away, and start it", n.cfg.Dir)
	}

	found := n.probe(ctx, n.cfg.JoinAddrs, skip...)

	var warnings []string
	for _, id := range found {
		if id.ClusterID != "" && id.ClusterID != own {
			warnings = append(warnings, fmt.Sprintf("it belongs to cluster %s, and Config.Join (--join) names %s at %s, which belongs to cluster %s: "+
				"correct the address or, to join that cluster, %s", own, id.Name, id.Addr, id.ClusterID, remedy))
		}
	}
	if ctx.Err() != nil {
		return
	}

	before := n.joinWarnings.Swap(&warnings)
	for _, w := range warnings {
		if before == nil || !slices.Contains(*before, w) {
			n.log.Warn("an address to join leads to another cluster", "reason", w)
		}
	}

	n.checkRemoval(ctx, found) // last, since it may use up the time
}

// JoinWarnings returns a sentence for each member of another cluster that the last check has found at
// the addresses to join. It does not block. The caller must not change the result.
func (n *Node) JoinWarnings() []string {
	if warnings := n.joinWarnings.Load(); warnings != nil {
		return *warnings
	}
	return nil
}

package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

var (
	// A link carries small packets and loses large ones.
	largePacketsLost = kind{"large-packets-lost", problem, aboutConnections, 0}
	// A node does not keep up, and its link is slow.
	linkSlow = kind{"link-slow", problem, aboutConnections, 0}
)

// slowProbe is the threshold for a slow link. If a probe with large packets takes this long, the
// link explains why a node does not keep up.
const slowProbe = 500 * time.Millisecond

// losesLarge reports whether small packets reach the peer and large ones do not. The TLS handshake
// itself has large packets in both directions, so the handshake may be the step that fails.
func (v view) losesLarge() bool {
	return v.Large.Failure != "" || v.Control.Accepted && Answers(v.Packets)
}

// joins reports whether one of the two nodes of the view is called name.
func (v view) joins(name string) bool { return v.Name == name || v.origin() == name }

// largePackets reports the links that lose large packets, grouped by the node that most of these
// links share. It returns the views of the other links.
func (d *diagnosis) largePackets(views []view) (rest []view) {
	lossy := where(views, view.losesLarge)
	for left := lossy; len(left) > 0; {
		node := commonNode(left)
		d.add(largePacketsLost, node, "large packets %s vanish or take seconds, while small ones arrive",
			describeLinks(node, where(left, func(v view) bool { return v.joins(node) }))).
			remedy("look for an overloaded link, or compare the MTU along the path with").run("ping -M do -s 1472 HOST")
		left = where(left, func(v view) bool { return !v.joins(node) })
	}

	// All other traffic between two such nodes waits behind the lost packets.
	affected := make(map[[2]string]bool)
	for _, v := range lossy {
		affected[[2]string{v.origin(), v.Name}], affected[[2]string{v.Name, v.origin()}] = true, true
	}
	return where(views, func(v view) bool { return !affected[[2]string{v.origin(), v.Name}] })
}

// commonNode returns the node that occurs in the most views. views must not be empty.
func commonNode(views []view) string {
	count, nodes := make(map[string]int), []string{}
	for _, v := range views {
		count[v.origin()]++
		count[v.Name]++
		nodes = append(nodes, v.origin(), v.Name)
	}
	return slices.MaxFunc(nodes, func(a, b string) int { return cmp.Compare(count[a], count[b]) })
}

// describeLinks names the links of one node that lose large packets, with their direction if that
// is known.
func describeLinks(node string, links []view) string {
	others := names(links, func(v view) string {
		if v.Name == node {
			return v.origin()
		}
		return v.Name
	})

	outbound := len(where(links, func(v view) bool { return !v.cutOff() && v.origin() == node }))
	inbound := len(where(links, func(v view) bool { return !v.cutOff() && v.Name == node }))
	switch len(links) {
	case outbound:
		return fmt.Sprintf("from %s to %s", node, others)
	case inbound:
		return fmt.Sprintf("to %s from %s", node, others)
	}

	if !slices.ContainsFunc(links, func(v view) bool { return !v.joins(others) }) { // it is one link
		return fmt.Sprintf("between %s and %s", node, others)
	}
	return fmt.Sprintf("between %s and its peers (%s)", node, others)
}

// slowLinks reports the slow links of nodes that do not keep up. For other nodes, a slow link is
// not a fault: the nodes may be far apart.
func (d *diagnosis) slowLinks(views []view) {
	for _, n := range d.nodes {
		if !n.lags() {
			continue
		}

		slow := where(views, func(v view) bool { return v.joins(n.Status.Name) && v.Large.Took >= slowProbe })
		if len(slow) > 0 {
			v := slices.MaxFunc(slow, func(a, b view) int { return cmp.Compare(a.Large.Took, b.Large.Took) })
			d.add(linkSlow, n.Status.Name, "the link from %s to %s is too slow", v.origin(), v.Name).
				because(fmt.Sprintf("a new connection takes %v to carry 16 KiB", v.Large.Took.Round(100*time.Millisecond))).
				remedy("give it more bandwidth, or write less")
		}
	}
}

// lags reports whether a node runs, and does not keep up with the cluster.
func (n Report) lags() bool {
	return n.Consensus != nil && n.Consensus.Stalled == 0 && !n.Consensus.DiskFull && isImpaired(n.Consensus)
}

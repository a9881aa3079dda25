package doctor

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/kith-go/kith/internal/phrase"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/membership"
)

const aboutConnections = "connections"

// view is how one node reaches a peer.
type view struct {
	from *Report
	kithtype.PeerCheckup
}

// origin returns the name of the node that has the view.
func (v view) origin() string { return v.from.Status.Name }

// cutOff reports whether the control port has not answered.
func (v view) cutOff() bool { return v.Control.Failure != "" }

// where returns the views for which is holds.
func where(views []view, is func(view) bool) []view {
	return slices.DeleteFunc(slices.Clone(views), func(v view) bool { return !is(v) })
}

// connections adds what keeps nodes from reaching each other. One fault makes several probes fail,
// so each step passes on only the views that it does not explain.
func (d *diagnosis) connections(silent []string) {
	views := d.views()
	troubled := where(views, func(v view) bool {
		return v.cutOff() || v.Large.Failure != "" || v.Messages.Failure != ""
	})

	rest := d.largePackets(d.lookups(views))
	for _, all := range byPeer(rest) {
		d.controlPort(all)
	}
	for _, all := range byPeer(where(rest, func(v view) bool { return !v.cutOff() })) {
		d.otherPorts(all)
	}
	d.slowLinks(rest)

	for _, name := range silent {
		toIt := func(v view) bool { return v.Name == name }
		if slices.ContainsFunc(views, toIt) && !slices.ContainsFunc(troubled, toIt) {
			d.add(kithtype.LevelWarning, aboutConnections, "%s runs and has sent no checkup: run `kith status` there, and see its log; "+
				"its disk may hang, or its release is too old", name)
		}
	}
}

// views returns the views of all nodes. It leaves out, and adds, nodes with another cluster key.
func (d *diagnosis) views() (views []view) {
	for i := range d.nodes {
		n := &d.nodes[i]
		if others := n.keyDiffers(); len(others) > 1 { // that is its fault, not theirs
			d.add(kithtype.LevelProblem, aboutConnections, "%s has another cluster key than %s: copy theirs to %s, and restart the node",
				n.Status.Name, phrase.Some(others), n.keyFile())
			continue
		}

		for _, p := range n.Peers {
			if p.Control != (Port{}) { // it was tried
				views = append(views, view{n, p})
			}
		}
	}
	return views
}

// byPeer groups views by the peer that they are of, in the order of their first occurrence.
func byPeer(views []view) (groups [][]view) {
	index := make(map[string]int)
	for _, v := range views {
		if _, ok := index[v.Name]; !ok {
			index[v.Name] = len(groups)
			groups = append(groups, nil)
		}
		groups[index[v.Name]] = append(groups[index[v.Name]], v)
	}
	return groups
}

// controlPort adds who does not reach the control port of a peer. all are the views of that peer.
func (d *diagnosis) controlPort(all []view) {
	failed := where(all, view.cutOff)
	if len(failed) == 0 {
		return
	}

	v := mostSpecific(failed)
	runs := d.report(v.Name) != nil || slices.ContainsFunc(all, func(v view) bool { return answers(v.Packets) || answers(v.Messages) })
	switch {
	case len(failed) < len(all):
		d.add(kithtype.LevelProblem, aboutConnections, "%s cannot reach %s at %s, and others can: %s; allow TCP to that port between them, "+
			"or repair their link if it is down or overloaded", origins(failed), v.Name, v.Control.Address, v.Control.Error)
	case runs && (v.Control.Failure == failureSilent || v.Control.Failure == failureRefused) && !v.Control.Accepted:
		d.blocked = append(d.blocked, v.Name)
		d.add(kithtype.LevelProblem, aboutConnections, "%s runs, but %s cannot reach its control port at %s: allow TCP and UDP to that port "+
			"in its firewall", v.Name, origins(failed), v.Control.Address)
	case v.Observer && !runs && !v.Control.Accepted:
		d.silentObserver(v)
	default:
		d.add(kithtype.LevelProblem, aboutConnections, "%s", down(failed, d.ifGone(v)))
	}
}

// silentObserver adds an observer without a sign of life, unless it has just gone. Observers may go
// at any time, and one that does is unregistered within seconds.
func (d *diagnosis) silentObserver(v view) {
	if v.Control.Failure == failureSilent && v.Gossip != membership.StatusAlive.String() {
		d.add(kithtype.LevelWarning, aboutConnections, "the observer %s is still registered, and does not answer at %s: if its host is down, "+
			"that ends with its session; otherwise allow TCP and UDP to that port in its firewall", v.Name, v.Control.Address)
	}
}

// otherPorts adds what else fails about a peer. all are the views in which its control port answers.
func (d *diagnosis) otherPorts(all []view) {
	// A node whose own control port is blocked gets no answers to its packets, and suspects all.
	hearing := where(all, func(v view) bool { return !slices.Contains(d.blocked, v.origin()) })

	if failed := where(hearing, func(v view) bool { return v.Packets.Failure != "" }); len(failed) > 0 {
		d.add(kithtype.LevelProblem, aboutConnections, "packets from %s to %s at %s get no answer; allow UDP to that port between them",
			origins(failed), failed[0].Name, failed[0].Packets.Address)
	}

	if failed := where(all, func(v view) bool { return v.Messages.Failure != "" && v.Lookup.Failure == "" }); len(failed) > 0 {
		d.add(kithtype.LevelProblem, aboutConnections, "%s cannot send messages to %s at %s; allow TCP to that port between them",
			origins(failed), failed[0].Name, failed[0].Messages.Address)
	}

	suspects := where(hearing, func(v view) bool {
		return !v.Observer && v.Gossip != "" && v.Gossip != membership.StatusAlive.String()
	})
	if len(suspects) > 0 {
		d.add(kithtype.LevelWarning, aboutConnections, "for %s, %s is %s, although it answers; if that lasts, allow UDP to %s between them",
			origins(suspects), suspects[0].Name, suspects[0].Gossip, suspects[0].Control.Address)
	}
}

// keyDiffers returns the names of all peers if each of them has another cluster key than n.
func (n *Report) keyDiffers() (names []string) {
	for _, p := range n.Peers {
		if p.Control.Failure != "key" {
			return nil
		}
		names = append(names, p.Name)
	}
	return names
}

// keyFile returns where the cluster key of a node is by default.
func (n *Report) keyFile() string {
	if !filepath.IsAbs(n.Status.PeersPath) { // none, or one that depends on the working directory
		return "/etc/kith/key"
	}
	return filepath.Join(filepath.Dir(n.Status.PeersPath), "key")
}

// mostSpecific returns the failed view that says most: another key or program more than a silence.
func mostSpecific(failed []view) view {
	order := []string{"key", "program", failureOther, failureRefused, failureSilent}
	return slices.MinFunc(failed, func(a, b view) int {
		return cmp.Compare(slices.Index(order, a.Control.Failure), slices.Index(order, b.Control.Failure))
	})
}

// ifGone returns the remedy for a peer that does not come back.
func (d *diagnosis) ifGone(v view) string {
	switch {
	case v.Observer:
		return "or stop it"
	case d.lacksQuorum():
		return d.majorityAdvice()
	}
	return fmt.Sprintf("if it is gone for good, run `kith peers remove %s`", v.Name)
}

// down describes a peer that no node reaches.
func down(all []view, ifGone string) string {
	v := mostSpecific(all)
	switch {
	case v.Control.Failure == "key":
		return fmt.Sprintf("%s at %s has another cluster key than %s: copy the right one with `scp %s %[1]s:%[4]s`, and restart the node there",
			v.Name, v.Control.Address, origins(all), v.from.keyFile())
	case v.Control.Failure == "program":
		return fmt.Sprintf("another program listens at %s, the control port of %s: find it there with `ss -lntup`, and stop it or change the port in the peers list",
			v.Control.Address, v.Name)
	case v.Control.Failure == failureRefused:
		return fmt.Sprintf("%s does not run: nothing listens at %s; start it there, for example with `systemctl start kith`; %s", v.Name, v.Control.Address, ifGone)
	case v.Lookup.Failure == failureUnknown:
		return fmt.Sprintf("%s does not answer, and DNS has no host %s: start it, or correct the name in DNS or in the peers list; %s", v.Name, v.Lookup.Address, ifGone)
	case v.Control.Accepted:
		return fmt.Sprintf("%s accepts connections at %s and does not answer: its process is paused, hangs or gets no CPU; "+
			"look at it there (`ps -o stat,cmd`), and resume or restart it", v.Name, v.Control.Address)
	case v.Control.Failure == failureSilent:
		return fmt.Sprintf("%s does not answer at %s: its host is down, paused or cut off, or a firewall drops the packets; %s", v.Name, v.Control.Address, ifGone)
	}
	return fmt.Sprintf("%s cannot reach %s at %s: %s", origins(all), v.Name, v.Control.Address, v.Control.Error)
}

// origins returns the names of the nodes that have these views.
func origins(views []view) string { return names(views, view.origin) }

// names lists the name that each view has, each one once.
func names(views []view, name func(view) string) string {
	var all []string
	for _, v := range views {
		if !slices.Contains(all, name(v)) {
			all = append(all, name(v))
		}
	}
	return phrase.Some(all)
}

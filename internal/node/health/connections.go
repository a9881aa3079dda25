package health

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/net/placeholder"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/membership"
)

var (
	// A node has another cluster key.
	keyMismatch = kind{"key-mismatch", problem, aboutConnections, 0}
	// Another program listens at the control port of a peer.
	portTaken = kind{"port-taken", problem, aboutConnections, 0}
	// A control port answers over TCP, and not over UDP.
	udpBlocked = kind{"udp-blocked", problem, aboutConnections, 0}
	// A message port does not answer.
	messagesBlocked = kind{"messages-blocked", problem, aboutConnections, 0}
	// A peer answers, and gossip does not consider it alive.
	peerSuspected = kind{"peer-suspected", warning, aboutConnections, 0}
	// An observer is registered, and does not answer.
	observerSilent = kind{"observer-silent", warning, aboutConnections, 0}
	// A node runs, and has not answered `kith doctor`.
	noCheckup = kind{"no-checkup", warning, aboutConnections, 0}
)

// whatToStart completes the remedy for a peer that does not run.
const whatToStart = "(your program, or an agent with `systemctl start kith`)"

// view is one node's result of probing the ports of a peer.
type view struct {
	from *Report
	kithtype.PeerCheckup
}

// origin returns the name of the node that ran the probes.
func (v view) origin() string { return v.from.Status.Name }

// cutOff reports whether the control port has not answered.
func (v view) cutOff() bool { return v.Control.Failure != "" }

// stopped reports whether the peer has announced that it is stopping. The peer announces a stop at
// its control port, or in gossip before it closes that port.
func (v view) stopped() bool {
	return v.Control.Failure == FailureLeaving || v.Control.Failure == FailureRefused && v.Gossip == membership.StatusLeft.String()
}

// where returns the views for which is(view) returns true.
func where(views []view, is func(view) bool) []view {
	return slices.DeleteFunc(slices.Clone(views), func(v view) bool { return !is(v) })
}

// connections reports the faults that keep nodes from reaching each other. One fault makes several
// probes fail, so each step passes on only the views that it does not explain.
func (d *diagnosis) connections(silent []string) {
	views := d.views()
	troubled := where(views, func(v view) bool {
		return v.cutOff() || v.Large.Failure != "" || v.Messages.Failure != ""
	})

	rest := d.largePackets(d.stoppedPeers(d.lookups(views)))
	for _, all := range byPeer(rest) {
		d.controlPort(all)
	}
	for _, all := range byPeer(where(rest, func(v view) bool { return !v.cutOff() })) {
		d.otherPorts(all)
	}
	d.slowLinks(rest)

	for _, name := range silent {
		toIt := func(v view) bool { return v.Name == name }
		switch {
		case slices.ContainsFunc(troubled, toIt):
		case d.isLate(name):
			d.add(noCheckup, name, "%s has sent no checkup in time", name).
				because(fmt.Sprintf("its processors are busy, and kith runs %v late there", d.late[name].Round(10*time.Millisecond))).
				remedy("on that machine, run").run("kith status")
		case slices.ContainsFunc(views, toIt):
			d.add(noCheckup, name, "%s runs and has sent no checkup", name).
				remedy("its disk may hang, or its release is too old; on that machine, read the log and run").run("kith status")
		}
	}
}

// connected reports that the connections work, unless there is a finding about them.
func (d *diagnosis) connected() {
	switch {
	case d.has(func(f Finding) bool { return f.Code == dnsBlocks.code || f.Code == peersListsDisagree.code }):
	case d.excused:
		d.fine(aboutConnections, "no fault found; ports of nodes with busy processors could not be examined")
	case d.partial():
		d.fine(aboutConnections, "the nodes that were asked reach the voters on all ports")
	default:
		d.fine(aboutConnections, "all nodes reach each other on all ports")
	}
}

// views returns the views of all nodes. If a node's cluster key differs from the key of all its
// peers, views reports that node and omits its views.
func (d *diagnosis) views() (views []view) {
	for i := range d.nodes {
		n := &d.nodes[i]
		if others := n.keyDiffers(); len(others) > 1 { // this node has the wrong key, not its peers
			d.add(keyMismatch, n.Status.Name, "%s has another cluster key than %s", n.Status.Name, phrase.Some(others)).
				remedy("%s, and restart the node", n.takeKey())
			continue
		}

		for _, p := range n.Peers {
			// The probe has a result.
			if v := d.excuseDelay(view{n, p}); v.Control != (kithtype.PortCheckup{}) {
				views = append(views, v)
			}
		}
	}
	return views
}

// byPeer groups views by the probed peer. The groups are in the order of their first views.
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

// stoppedPeers reports the peers that have shut down cleanly, and returns the views of all other
// peers. A peer closes its ports one by one, so probes during its shutdown disagree, and look like
// network faults.
func (d *diagnosis) stoppedPeers(views []view) []view {
	stopped := make(map[string]bool)
	for _, all := range byPeer(where(views, view.stopped)) {
		v := all[0]
		stopped[v.Name] = true
		if !v.Observer { // observers may go at any time
			d.add(peerMissing, v.Name, "%s has stopped", v.Name).advise(d.ifGone(v).after("start it again " + whatToStart))
		}
	}
	return where(views, func(v view) bool { return !stopped[v.Name] })
}

// controlPort reports the nodes that cannot reach a peer's control port. The argument contains all
// views of that peer.
func (d *diagnosis) controlPort(all []view) {
	failed := where(all, view.cutOff)
	if len(failed) == 0 {
		return
	}

	v := mostSpecific(failed)
	runs := d.report(v.Name) != nil || slices.ContainsFunc(all, func(v view) bool { return Answers(v.Packets) || Answers(v.Messages) })
	switch {
	case len(failed) < len(all):
		d.add(peerUnreachable, v.Name, "%s cannot reach %s at %s, and others can", origins(failed), v.Name, v.Control.Address).
			because(v.Control.Error).
			remedy("allow TCP to that port between them, or repair their link if it is down or overloaded")
	case runs && (v.Control.Failure == FailureSilent || v.Control.Failure == FailureRefused) && !v.Control.Accepted:
		d.blocked = append(d.blocked, v.Name)
		d.add(peerUnreachable, v.Name, "%s runs, but %s cannot reach its control port at %s",
			v.Name, origins(failed), v.Control.Address).
			remedy("allow TCP and UDP to that port in its firewall")
	case v.Observer && !runs && !v.Control.Accepted:
		d.silentObserver(v)
	default:
		d.down(failed)
	}
}

// silentObserver reports an observer that does not answer, unless it has only just disappeared.
// Observers may stop at any time, and the cluster unregisters them within seconds.
func (d *diagnosis) silentObserver(v view) {
	if v.Control.Failure == FailureSilent && v.Gossip != membership.StatusAlive.String() {
		d.add(observerSilent, v.Name, "the observer %s is still registered, and does not answer at %s",
			v.Name, v.Control.Address).
			remedy("if its host is down, that ends with its session; otherwise allow TCP and UDP to that port in its firewall")
	}
}

// otherPorts reports the remaining failed probes of a peer. The argument contains the views in
// which the peer's control port answers.
func (d *diagnosis) otherPorts(all []view) {
	// A node whose own control port is blocked gets no answers to its packets, so it suspects all
	// other nodes.
	hearing := where(all, func(v view) bool { return !slices.Contains(d.blocked, v.origin()) })

	if failed := where(hearing, func(v view) bool { return v.Packets.Failure != "" }); len(failed) > 0 {
		d.add(udpBlocked, failed[0].Name, "packets from %s to %s at %s get no answer",
			origins(failed), failed[0].Name, failed[0].Packets.Address).
			remedy("allow UDP to that port between them")
	}

	// Until there is a cluster, a node refuses the messages of nodes that its own list lacks.
	listsDisagree := d.has(func(f Finding) bool { return f.Code == peersListsDisagree.code })
	if failed := where(all, func(v view) bool { return v.Messages.Failure != "" && v.Lookup.Failure == "" }); len(failed) > 0 && !listsDisagree {
		d.add(messagesBlocked, failed[0].Name, "%s cannot send messages to %s at %s",
			origins(failed), failed[0].Name, failed[0].Messages.Address).
			remedy("allow TCP to that port between them")
	}

	suspects := where(hearing, func(v view) bool {
		return !v.Observer && v.Gossip != "" && v.Gossip != membership.StatusAlive.String()
	})
	if len(suspects) > 0 {
		d.add(peerSuspected, suspects[0].Name, "for %s, %s is %s, although it answers",
			origins(suspects), suspects[0].Name, suspects[0].Gossip).
			remedy("if that lasts, allow UDP to %s between them", suspects[0].Control.Address)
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

// takeKey returns instructions for giving this node the cluster key of the other nodes.
func (n *Report) takeKey() string {
	if path := n.keyFile(); path != "" {
		return "copy theirs to " + path
	}
	return "give it theirs, in Config.Key or the file of $KITH_KEY_FILE"
}

// giveKey returns instructions for giving a peer this node's cluster key.
func (n *Report) giveKey(peer string) advice {
	if path := n.keyFile(); path != "" {
		return advice{"restart the node there after you have copied the right key with", fmt.Sprintf("scp %s %s:%[1]s", phrase.Word(path), peer)}
	}
	return advice{text: "give it the same key setting (Config.Key or $KITH_KEY_FILE) as " + n.Status.Name + ", and restart the node there"}
}

// keyFile returns the file with the node's cluster key, "" if it uses none.
func (n *Report) keyFile() string {
	for _, l := range n.Locations {
		if l.What == kithtype.LocationKey {
			return l.Path
		}
	}
	return ""
}

// mostSpecific returns the view with the most informative failure. For example, a wrong key or
// another program at the port says more than a timeout.
func mostSpecific(failed []view) view {
	order := []string{"key", "program", FailureOther, FailureRefused, FailureSilent}
	return slices.MinFunc(failed, func(a, b view) int {
		return cmp.Compare(slices.Index(order, a.Control.Failure), slices.Index(order, b.Control.Failure))
	})
}

// ifGone returns the remedy for a peer that does not come back.
func (d *diagnosis) ifGone(v view) advice {
	switch {
	case v.Observer:
		return advice{text: "stop the observer if you no longer need it"}
	case d.lacksQuorum():
		return d.once(d.majorityAdvice())
	}
	return advice{"if it is gone for good, run", "kith peers remove " + v.Name}
}

// down reports a peer that no node can reach.
func (d *diagnosis) down(all []view) {
	v := mostSpecific(all)
	listed, _ := netip.ParseAddrPort(v.Control.Address)
	switch {
	case placeholder.Is(listed.Addr()):
		d.add(peerMissing, v.Name, "%s does not answer, and a new node has taken its address", v.Name).
			advise(d.ifGone(v).after("start it at another address"))
	case v.Control.Failure == "key":
		d.add(keyMismatch, v.Name, "%s at %s has another cluster key than %s", v.Name, v.Control.Address, origins(all)).
			advise(v.from.giveKey(v.Name))
	case v.Control.Failure == "program":
		d.add(portTaken, v.Name, "another program listens at %s, the control port of %s", v.Control.Address, v.Name).
			remedy("stop that program, or change the port in the peers list; you can find it there with").run("ss -lntup")
	case v.Control.Failure == FailureRefused:
		d.add(peerMissing, v.Name, "%s does not run", v.Name).
			because("nothing listens at " + v.Control.Address).
			advise(d.ifGone(v).after("start it there " + whatToStart))
	case v.Lookup.Failure == FailureUnknown:
		d.add(peerMissing, v.Name, "%s does not answer, and DNS has no host %s", v.Name, v.Lookup.Address).
			advise(d.ifGone(v).after("start it, or correct the name in DNS or in the peers list"))
	case v.Control.Accepted:
		d.add(peerMissing, v.Name, "%s accepts connections at %s and does not answer", v.Name, v.Control.Address).
			because("its process is paused, hangs or gets no CPU").
			remedy("resume or restart it; you can see its state there with").run("ps -o stat,cmd")
	case v.Control.Failure == FailureSilent:
		d.add(peerMissing, v.Name, "%s does not answer at %s", v.Name, v.Control.Address).
			because("its host is down, paused or cut off, or a firewall drops the packets").
			advise(d.ifGone(v))
	default:
		d.add(peerMissing, v.Name, "%s cannot reach %s at %s", origins(all), v.Name, v.Control.Address).because(v.Control.Error)
	}
}

// origins returns the names of the nodes that have these views.
func origins(views []view) string { return names(views, view.origin) }

// names lists name(view) for all views, without duplicates.
func names(views []view, name func(view) string) string { return phrase.Some(distinct(views, name)) }

// distinct returns name(view) for all views, without duplicates.
func distinct(views []view, name func(view) string) (all []string) {
	for _, v := range views {
		if !slices.Contains(all, name(v)) {
			all = append(all, name(v))
		}
	}
	return all
}

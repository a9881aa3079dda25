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

// connections adds the ports that do not answer, and who suspects whom.
func (d *diagnosis) connections(silent []string) {
	const about = aboutConnections
	views, names := make(map[string][]view), []string{}
	for i := range d.nodes {
		n := &d.nodes[i]
		if others := n.keyDiffers(); len(others) > 1 { // that is its fault, not theirs
			d.add(kithtype.LevelProblem, about, "%s has another cluster key than %s: copy theirs to %s, and restart the node", n.Status.Name, phrase.Some(others), n.keyFile())
			continue
		}
		for _, p := range n.Peers {
			if len(views[p.Name]) == 0 {
				names = append(names, p.Name)
			}
			views[p.Name] = append(views[p.Name], view{n, p})
		}
	}

	for _, name := range names {
		all := views[name]
		failed := slices.DeleteFunc(slices.Clone(all), func(v view) bool { return v.Control.Failure == "" })
		switch {
		case len(failed) == len(all):
			d.add(kithtype.LevelProblem, about, "%s", down(failed, d.lacksQuorum()))
			continue
		case len(failed) > 0:
			d.add(kithtype.LevelProblem, about, "%s cannot reach %s at %s, and others can: %s; allow TCP to that port between them", origins(failed), name,
				failed[0].Control.Address, failed[0].Control.Error)
		}
		if slices.Contains(silent, name) {
			d.add(kithtype.LevelWarning, about, "%s runs and has sent no checkup: install this version there, too, or see its log", name)
		}
		d.port(all, "packets from %s to %s at %s get no answer; allow UDP to that port between them", func(v view) kithtype.PortCheckup { return v.Packets })
		d.port(all, "%s cannot send messages to %s at %s; allow TCP to that port between them", func(v view) kithtype.PortCheckup { return v.Messages })
		suspects := slices.DeleteFunc(all, func(v view) bool {
			return v.Control.Failure != "" || v.Gossip == "" || v.Gossip == membership.StatusAlive.String()
		})
		if len(suspects) > 0 {
			d.add(kithtype.LevelWarning, about, "for %s, %s is %s, although it answers; if that lasts, allow UDP to %s between them", origins(suspects), name,
				suspects[0].Gossip, suspects[0].Control.Address)
		}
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

// port adds a finding about a port that some do not reach.
func (d *diagnosis) port(all []view, format string, port func(view) kithtype.PortCheckup) {
	failed := slices.DeleteFunc(slices.Clone(all), func(v view) bool { return port(v).Failure == "" })
	if len(failed) > 0 {
		d.add(kithtype.LevelProblem, aboutConnections, format, origins(failed), failed[0].Name, port(failed[0]).Address)
	}
}

// down describes a peer that no node reaches.
func down(all []view, noQuorum bool) string {
	// A node with another key, or another program, is more specific than a silence.
	order := []string{"key", "program", "other", "refused", "silent"}
	v := slices.MinFunc(all, func(a, b view) int {
		return cmp.Compare(slices.Index(order, a.Control.Failure), slices.Index(order, b.Control.Failure))
	})
	remove := fmt.Sprintf("if it is gone for good, run `kith peers remove %s`", v.Name)
	if noQuorum {
		remove = RecoverAdvice
	}

	switch v.Control.Failure {
	case "key":
		return fmt.Sprintf("%s at %s has another cluster key than %s: copy the right one with `scp %s %[1]s:%[4]s`, and restart the node there",
			v.Name, v.Control.Address, origins(all), v.from.keyFile())
	case "program":
		return fmt.Sprintf("another program listens at %s, the control port of %s: find it there with `ss -lntup`, and stop it or change the port in the peers list",
			v.Control.Address, v.Name)
	case "refused":
		return fmt.Sprintf("%s does not run: nothing listens at %s; start it there, for example with `systemctl start kith`; %s", v.Name, v.Control.Address, remove)
	case "silent":
		return fmt.Sprintf("%s does not answer at %s: its host is down or cut off, or a firewall drops the packets; %s", v.Name, v.Control.Address, remove)
	}
	return fmt.Sprintf("%s cannot reach %s at %s: %s", origins(all), v.Name, v.Control.Address, v.Control.Error)
}

// origins returns the names of the nodes that have these views.
func origins(views []view) string {
	names := make([]string, len(views))
	for i, v := range views {
		names[i] = v.from.Status.Name
	}
	return phrase.Some(names)
}

package httpapi

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/doctor"
	"github.com/kith-go/kith/membership"
)

// Thresholds of warnings.
const (
	maxClockOffset = 500 * time.Millisecond
	maxSync        = 100 * time.Millisecond
	minSyncs       = 200 // one slow write after the start says little about the disk
	// minDiskFree is room for the log until the next snapshot. There must also be room for two snapshots.
	minDiskFree = 256 << 20
	minFiles    = 4096
)

const aboutConnections = "connections"

// diagnosis collects findings about the nodes of a cluster.
type diagnosis struct {
	nodes    []examined
	findings []Finding
}

// diagnose compares the checkups of all nodes that have answered.
func diagnose(nodes []examined, silent []string) []Finding {
	d := &diagnosis{nodes: nodes}
	d.faults()
	d.connections(silent)
	d.fine(aboutConnections, "all nodes reach each other on all ports")
	d.quorum()
	d.versions()
	d.clocks()
	d.disks()
	d.files()
	d.quota()
	return d.findings
}

// DiagnosePeers returns what is wrong with the control ports of c.Peers. It is for programs that have tried them without a node.
func DiagnosePeers(c kith.Checkup) []Finding {
	d := &diagnosis{nodes: []examined{{Checkup: c}}}
	d.connections(nil)
	d.fine(aboutConnections, "the control ports of all peers answer")
	return d.findings
}

func (d *diagnosis) add(level, about, format string, args ...any) {
	d.findings = append(d.findings, Finding{Level: level, About: about, Text: fmt.Sprintf(format, args...)})
}

// fine adds a finding that all is well, unless there is another one about the same.
func (d *diagnosis) fine(about, format string, args ...any) {
	if !slices.ContainsFunc(d.findings, func(f Finding) bool { return f.About == about }) {
		d.add(LevelOK, about, format, args...)
	}
}

// faults adds what nodes say about themselves.
func (d *diagnosis) faults() {
	by, names := make(map[string][]string), []string{}
	for _, n := range d.nodes {
		names = append(names, n.Status.Name)
		for _, f := range n.Faults {
			by[f] = append(by[f], n.Status.Name)
		}
	}
	for _, text := range slices.Sorted(maps.Keys(by)) {
		d.add(LevelProblem, "nodes", "%s: %s", list(by[text]), text)
	}
	for _, n := range d.nodes {
		for _, w := range n.Warnings {
			d.add(LevelWarning, "nodes", "%s: %s", n.Status.Name, w)
		}
	}
	d.fine("nodes", "%s: no problems of their own", list(names))
}

// view is how one node reaches a peer.
type view struct {
	from *examined
	kith.PeerCheckup
}

// connections adds the ports that do not answer, and who suspects whom.
func (d *diagnosis) connections(silent []string) {
	const about = aboutConnections
	views, names := make(map[string][]view), []string{}
	for i := range d.nodes {
		n := &d.nodes[i]
		if others := n.keyDiffers(); len(others) > 1 { // that is its fault, not theirs
			d.add(LevelProblem, about, "%s has another cluster key than %s: copy theirs to %s, and restart the node", n.Status.Name, list(others), n.keyFile())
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
			d.add(LevelProblem, about, "%s", down(failed, d.lacksQuorum()))
			continue
		case len(failed) > 0:
			d.add(LevelProblem, about, "%s cannot reach %s at %s, and others can: %s; allow TCP to that port between them", origins(failed), name,
				failed[0].Control.Address, failed[0].Control.Error)
		}
		if slices.Contains(silent, name) {
			d.add(LevelWarning, about, "%s runs and has sent no checkup: install this version there, too, or see its log", name)
		}
		d.port(all, "packets from %s to %s at %s get no answer; allow UDP to that port between them", func(v view) kith.PortCheckup { return v.Packets })
		d.port(all, "%s cannot send messages to %s at %s; allow TCP to that port between them", func(v view) kith.PortCheckup { return v.Messages })
		suspects := slices.DeleteFunc(all, func(v view) bool {
			return v.Control.Failure != "" || v.Gossip == "" || v.Gossip == membership.StatusAlive.String()
		})
		if len(suspects) > 0 {
			d.add(LevelWarning, about, "for %s, %s is %s, although it answers; if that lasts, allow UDP to %s between them", origins(suspects), name,
				suspects[0].Gossip, suspects[0].Control.Address)
		}
	}
}

// keyDiffers returns the names of all peers if each of them has another cluster key than n.
func (n *examined) keyDiffers() (names []string) {
	for _, p := range n.Peers {
		if p.Control.Failure != "key" {
			return nil
		}
		names = append(names, p.Name)
	}
	return names
}

// keyFile returns where the cluster key of a node is by default.
func (n *examined) keyFile() string {
	if !filepath.IsAbs(n.Status.PeersPath) { // none, or one that depends on the working directory
		return "/etc/kith/key"
	}
	return filepath.Join(filepath.Dir(n.Status.PeersPath), "key")
}

// port adds a finding about a port that some do not reach.
func (d *diagnosis) port(all []view, format string, port func(view) kith.PortCheckup) {
	failed := slices.DeleteFunc(slices.Clone(all), func(v view) bool { return port(v).Failure == "" })
	if len(failed) > 0 {
		d.add(LevelProblem, aboutConnections, format, origins(failed), failed[0].Name, port(failed[0]).Address)
	}
}

// lacksQuorum reports whether no node knows a leader. Without any node, it goes by the ports that answer.
func (d *diagnosis) lacksQuorum() bool {
	return !slices.ContainsFunc(d.nodes, func(n examined) bool {
		if n.Consensus != nil {
			return !doctor.LacksQuorum(leadership(n.Consensus))
		}
		answering := slices.DeleteFunc(slices.Clone(n.Peers), func(p kith.PeerCheckup) bool { return p.Control.Failure != "" })
		return 2*len(answering) > len(n.Peers)
	})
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
		remove = doctor.RecoverAdvice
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

// quorum adds how many failures the cluster tolerates.
func (d *diagnosis) quorum() {
	const about = "quorum"
	best := slices.MaxFunc(d.nodes, func(a, b examined) int { // the leader knows most
		rank := func(n examined) int {
			return slices.Index([]string{"learner", "candidate", "follower", "leader"}, n.Consensus.State)
		}
		return cmp.Compare(rank(a), rank(b))
	})
	c := best.Consensus
	var voters, missing, empty []string
	for _, m := range c.Members {
		waits := func(n examined) bool {
			return n.Status.Name == m.Name && n.Consensus.RaftID == 0 && slices.Contains([]string{"joining", "lost"}, n.Consensus.State)
		}
		if m.Voter && slices.ContainsFunc(d.nodes, waits) {
			empty = append(empty, m.Name)
		}
		if m.Voter {
			voters = append(voters, m.Name)
		}
		if m.Voter && !m.Connected {
			missing = append(missing, m.Name)
		}
	}
	if len(voters) == 0 {
		return // the nodes say what they wait for
	}
	left := (len(voters)-1)/2 - len(missing)
	switch {
	case c.Leader == "" && len(missing) == 0:
		d.add(LevelProblem, about, "there is no leader, and all voters answer: an election should end within seconds; if not, see the logs")
	case c.Leader == "" && 2*len(empty) >= len(voters):
		d.add(LevelProblem, about, "there is no leader, because these voters run without their former state: %s; unless they get it back, "+
			"stop all nodes, and run `kith recover` on the one with the newest state", list(empty))
	case c.Leader == "":
		d.add(LevelProblem, about, "there is no leader: writes wait for a majority of the voters %s; not answering: %s; start them; %s",
			list(voters), list(missing), doctor.RecoverAdvice)
	case len(missing) > 0 && left <= 0:
		d.add(LevelWarning, about, "if one more voter fails, writes stop; not answering: %s; start them, or see `kith peers explain`", list(missing))
	}
	for _, p := range c.Pending {
		d.add(LevelWarning, about, "the leader waits before it changes the members: %s", p)
	}
	if c.RefusalsForged {
		d.add(LevelWarning, about, "the locks of crashed nodes are free only after a time-out, because something has refused connections in the name of a live node: "+
			"look for firewall rules that reject with TCP resets (`nft list ruleset`)")
	}
	d.fine(about, "%s leads; voters: %s; %d of them may fail", c.Leader, list(voters), max(0, left))
}

// versions adds a warning if the nodes run several.
func (d *diagnosis) versions() {
	by := make(map[string][]string)
	for _, n := range d.nodes {
		by[n.Status.Version] = append(by[n.Status.Version], n.Status.Name)
	}
	var parts []string
	for _, version := range slices.Sorted(maps.Keys(by)) {
		parts = append(parts, version+" on "+list(by[version]))
	}
	if len(parts) > 1 {
		d.add(LevelWarning, "versions", "the nodes run several versions: %s; install the newest everywhere, one node after the other", strings.Join(parts, ", "))
	}
	d.fine("versions", "%s", strings.Join(parts, ""))
}

// clocks adds nodes whose clock differs from that of the median.
func (d *diagnosis) clocks() {
	ahead := make([]time.Duration, len(d.nodes))
	for i, n := range d.nodes {
		ahead[i] = n.ahead
	}
	slices.Sort(ahead)
	median := ahead[len(ahead)/2]
	for _, n := range d.nodes {
		if offset := n.ahead - median; offset.Abs() > maxClockOffset {
			direction := "ahead of"
			if offset < 0 {
				direction = "behind"
			}
			d.add(LevelWarning, "clocks", "the clock of %s is %v %s the others: cron jobs and logs there have the wrong time; run `timedatectl set-ntp true` there",
				n.Status.Name, offset.Abs().Round(100*time.Millisecond), direction)
		}
	}
	d.fine("clocks", "all within %v", max(time.Millisecond, (ahead[len(ahead)-1]-ahead[0]).Round(time.Millisecond)))
}

// disks adds those that are slow or almost full.
func (d *diagnosis) disks() {
	least, slowest := int64(-1), time.Duration(0)
	for _, n := range d.nodes {
		if n.Status.Dir == "" {
			continue
		}
		if n.SyncP99 > maxSync && n.Consensus.Syncs >= minSyncs {
			d.add(LevelWarning, "disks", "one in 100 writes to the disk of %s takes %v or more, which delays all writes: see what else uses %s (`iostat -x 1`), or move it to a faster disk",
				n.Status.Name, n.SyncP99.Round(time.Millisecond), n.Status.Dir)
		}
		slowest = max(slowest, n.SyncP99)
		if n.DiskFree < 0 {
			continue
		}
		if need := minDiskFree + 2*n.Consensus.StateBytes; n.DiskFree < need {
			d.add(LevelWarning, "disks", "the disk of %s has %d MiB left, and the node may need %d MiB: when it is full, the node stops writing; free some (`du -x %s | sort -n`)",
				n.Status.Name, n.DiskFree>>20, need>>20, filepath.Dir(n.Status.Dir))
		}
		if least < 0 || n.DiskFree < least {
			least = n.DiskFree
		}
	}
	if least < 0 {
		d.fine("disks", "not used, or unknown")
	}
	d.fine("disks", "at least %d MiB free; 99 of 100 writes take less than %v", least>>20, slowest.Round(10*time.Microsecond))
}

// files adds processes that may run out of file descriptors.
func (d *diagnosis) files() {
	const remedy = "raise LimitNOFILE in its systemd unit, or `ulimit -n`, and restart it"
	most := 0
	for _, n := range d.nodes {
		switch {
		case n.MaxFiles == 0:
		case n.OpenFiles > n.MaxFiles/5*4:
			d.add(LevelWarning, "files", "%s uses %d of %d file descriptors, and accepts no connections when none is left: %s", n.Status.Name, n.OpenFiles, n.MaxFiles, remedy)
		case n.MaxFiles < minFiles:
			d.add(LevelWarning, "files", "%s may use only %d file descriptors, which limits its connections: %s", n.Status.Name, n.MaxFiles, remedy)
		}
		most = max(most, n.OpenFiles)
	}
	d.fine("files", "at most %d file descriptors in use", most)
}

// quota adds that the keys have almost reached their limit.
func (d *diagnosis) quota() {
	for _, n := range d.nodes {
		used, limit := uint64(n.Consensus.StateBytes), n.StateLimit
		if limit == 0 {
			continue
		}
		if used > limit/5*4 {
			d.add(LevelWarning, "quota", "the keys take %d of %d MiB, and writes fail at the limit: delete some, or raise it with `kith limits state_bytes=%dMiB` if all nodes have the memory",
				used>>20, limit>>20, limit>>19)
		}
		d.fine("quota", "the keys take %d of %d MiB", used>>20, limit>>20)
		return
	}
}

// origins returns the names of the nodes that have these views.
func origins(views []view) string {
	names := make([]string, len(views))
	for i, v := range views {
		names[i] = v.from.Status.Name
	}
	return list(names)
}

// list returns "a", "a and b" or "a, b and c".
func list(names []string) string {
	if len(names) < 2 {
		return strings.Join(names, "")
	}
	last := len(names) - 1
	return strings.Join(names[:last], ", ") + " and " + names[last]
}

package locate

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/internal/raft/statedir"
	"github.com/kith-go/kith/peers"
)

// ErrUnclear means that it is not clear which state directory is this node's.
var ErrUnclear = errors.New("cannot identify this node's state directory")

// ErrOtherCluster means that the configured directory belongs to a node of another cluster.
var ErrOtherCluster = errors.New("it belongs to another cluster")

// LeftBehind is state that may be this node's, although the operator seems to want the node to use
// other state.
type LeftBehind struct {
	// Dir is its directory, "" if there is none.
	Dir string
	// Deliberate reports that the node has a configured directory, or another label and another key.
	Deliberate bool
}

// Exists reports whether the state is still there. It blocks on disk I/O.
func (l LeftBehind) Exists() bool { return l.Dir != "" && exists(l.Dir) }

// chooseDir sets d.Dir, d.DirErr and d.LeftBehind for d.Owner.
//
// The state directory is a member's identity. So a node must neither start empty beside its own
// directory, nor open another cluster's.
func (f Facts) chooseDir(d *Decision) {
	switch {
	case f.Dir != "":
		d.Dir = Choice{f.WorkDir.abs(f.Dir), cmp.Or(d.Dir.Reason, "Config.Dir (--dir) names it")}
		d.DirErr = f.checkDir(*d)
		if run, ok := f.portHolder(f.Elsewhere, d.Owner); ok && f.runIn(f.Dir).Name == "" {
			d.LeftBehind = LeftBehind{Dir: run.Dir, Deliberate: true}
		}
		return
	case d.Source == Standalone:
		d.Dir.Reason = "a standalone node keeps its state in memory"
		return
	}

	self := d.Owner
	if d.Dir, d.DirErr = f.ownDir(self, d.Start); d.DirErr == nil {
		d.DirErr = f.checkSearch(*d)
	}
	if d.Dir.Path != "" || d.DirErr != nil {
		return
	}

	// A developer may run several projects, one at a time, on the same loopback port.
	isReplaced := func(r Run) bool { return conflict(r.Cluster, self.Cluster) && conflict(r.Key, self.Key) }
	mayBeOwn := func(r Run) bool {
		return !isLoopback(self) || !isReplaced(r) && (r.FileGone || agree(r.Peers, self.Peers) || agree(r.Key, self.Key))
	}
	others := filter(f.Runs, func(r Run) bool { return !sameCluster(r.Node, self) })
	if run, ok := f.portHolder(filter(others, mayBeOwn), self); ok {
		d.DirErr = f.unclear(run, self, differences(run, self))
		return
	}
	if run, ok := f.portHolder(filter(f.Elsewhere, mayBeOwn), self); ok && !f.ParentIsSet {
		d.DirErr = f.unclear(run, self, "outside "+f.Parent+", where the node looks now")
		return
	}

	if run, ok := f.portHolder(slices.Concat(f.Elsewhere, others), self); ok {
		d.LeftBehind = LeftBehind{Dir: run.Dir, Deliberate: isReplaced(run)}
	}
	if d.DirErr = f.ParentErr; d.DirErr == nil {
		d.Dir = Choice{f.freeDir(self), "it is new: no directory in " + f.Parent + " belongs to this node"}
	}
}

// sameCluster reports whether two owners have the same label or, without one, the same key or the
// same source of their lists.
func sameCluster(a, b statedir.Node) bool {
	switch {
	case cmp.Or(a.Cluster, "kith") != cmp.Or(b.Cluster, "kith"):
		return false
	case agree(a.Cluster, b.Cluster) || agree(a.Key, b.Key) || agree(a.Server, b.Server):
		return true
	case a.Peers == "" && b.Peers == "":
		return a.Address == b.Address
	}

	// All nodes that have only a server record the same path.
	return a.Peers == b.Peers && (a.Server == b.Server || a.Key == b.Key || port(a) == port(b))
}

// checkSearch returns an error if the search used to find another peers file, which belongs to
// another state directory than d.Dir.
func (f Facts) checkSearch(d Decision) error {
	i := slices.IndexFunc(f.Runs, func(r Run) bool {
		return r.isMember() && f.searchedAlike(r) && r.Server == "" && conflict(r.Peers, d.Owner.Peers) && !r.FileGone
	})
	if i < 0 || d.Source != FromFile || f.searchedAlike(f.runIn(d.Dir.Path)) {
		return nil
	}

	r := f.Runs[i]
	return fmt.Errorf("kith: state directory: %w: %s has the state of %s, which has followed %s, and the search now finds %s first: "+
		"to use that state, set PEERS_PATH=%s; to follow the other file, set PEERS_PATH=%s",
		ErrUnclear, r.Dir, r.Name, r.Peers, d.Owner.Peers, phrase.Word(r.Peers), phrase.Word(d.Owner.Peers))
}

// portHolder returns the first run of a member that may be this node's because of its port.
func (f Facts) portHolder(runs []Run, self statedir.Node) (Run, bool) {
	i := slices.IndexFunc(runs, func(r Run) bool { return r.isMember() && f.hadPort(r, self) })
	if i < 0 {
		return Run{}, false
	}
	return runs[i], true
}

// hadPort reports whether the run had this node's control port. Two services on one machine cannot
// share a port, so the run may belong to this node.
func (f Facts) hadPort(r Run, self statedir.Node) bool {
	if isLoopback(self) && conflict(r.Peers, self.Peers) && !r.FileGone { // another project
		return false
	}
	if r.Address == self.Address {
		return true
	}

	// The run had another address. If either address is on loopback, or the directory is in use, the
	// run may belong to a second node on this machine, for example in a container.
	return r.Name == self.Name && port(r.Node) == port(self) && !isLoopback(r.Node) && !isLoopback(self) && !f.isInUse(r.Dir)
}

// checkDir returns an error if the configured directory was last used in another cluster. A node
// that has kept its address, and its key or the source of its list, has only renamed its cluster.
func (f Facts) checkDir(d Decision) error {
	former, self := f.runIn(f.Dir).Node, d.Owner
	sameSource := (agree(former.Peers, self.Peers) || agree(former.Server, self.Server)) && !conflict(former.Key, self.Key)
	renamed := former.Address == self.Address && (hasFingerprint(d.Key.Key, former.Key) || sameSource)
	if !conflict(former.Cluster, self.Cluster) || renamed {
		return nil
	}
	return fmt.Errorf("kith: state directory %s: %w: it was used by %s in cluster %q, and this node is in cluster %q; "+
		"give this node another directory with Config.Dir (--dir), or restore the name of the cluster; "+
		"if the cluster has a new label, run `rm %s`", d.Dir.Path, ErrOtherCluster, former.Name, former.Cluster, d.Owner.Cluster,
		phrase.Operands(filepath.Join(d.Dir.Path, statedir.OwnerFile)))
}

// unclear returns the error about state that may be this node's, with the command for each choice.
func (f Facts) unclear(r Run, self statedir.Node, doubt string) error {
	// A node adopts a directory at its default path if the directory has no owner.
	adopt := "rm " + phrase.Operands(filepath.Join(r.Dir, statedir.OwnerFile))
	if own := f.freeDir(self); r.Dir != f.defaultDir(self) {
		adopt += fmt.Sprintf(" && mkdir -p %s && mv %s", phrase.Operands(filepath.Dir(own)), phrase.Operands(r.Dir, own))
	}

	// A directory directly in the parent counts only if it is named after its node.
	aside := r.Dir + ".old"
	if r.Nested {
		aside = filepath.Dir(r.Dir) + "." + filepath.Base(aside)
	}

	both := ""
	if r.Cluster != self.Cluster {
		both = "; to keep a state for each label, start once with Config.Dir set to " + phrase.Word(f.freeDir(self))
	}
	return fmt.Errorf("kith: state directory: %w: %s has the state of %s at %s, %s: "+
		"to use that state, set Config.Dir (--dir %s), or run `%s`; to start without it, run `mv %s`%s",
		ErrUnclear, r.Dir, r.Name, r.Address, doubt, phrase.Word(r.Dir), adopt, phrase.Operands(r.Dir, aside), both)
}

// differences says why a run does not seem to belong to this node's cluster.
func differences(r Run, self statedir.Node) string {
	var parts []string
	if r.Cluster != self.Cluster {
		parts = append(parts, fmt.Sprintf("the label %q", cmp.Or(r.Cluster, "kith")))
	}
	if r.Key != self.Key {
		parts = append(parts, "another key")
	}

	switch {
	case r.Peers == self.Peers:
	case r.Peers == "":
		parts = append(parts, "no peers file")
	case r.FileGone:
		parts = append(parts, "the missing peers file "+r.Peers)
	default:
		parts = append(parts, "the peers file "+r.Peers)
	}

	if r.Address != self.Address {
		parts = append(parts, "another address")
	}
	return "which had " + cmp.Or(phrase.List(parts), "another source of its list")
}

// ownDir returns self's directory in f.Parent, without a path if there is none.
//
// The nodes of a machine choose independently and in any order, and must not choose the same directory.
// So directories are matched by name if the peers list has the names of all their owners. Otherwise
// peers were renamed, possibly to former names of other peers, and directories are matched by address.
func (f Facts) ownDir(self statedir.Node, list *peers.Peers) (Choice, error) {
	ours := filter(f.Runs, func(r Run) bool { return sameCluster(r.Node, self) })
	named := slices.ContainsFunc(ours, func(r Run) bool { return r.Name == self.Name })
	if old := filepath.Join(f.Parent, self.Name); !named && slices.Contains(f.Unowned, old) {
		return Choice{old, "it has the node's name, and state of release 0.2.0"}, nil
	}

	names, addresses := make(map[string]bool), make(map[string]bool)
	for _, p := range list.Peers {
		if names[p.Name] = true; p.Name != self.Name {
			addresses[p.ControlEndpoint()] = true
		}
	}

	var byName, byAddress string
	var orphans []Run // runs of members whose name and address are both gone from the list
	renamed, seen := false, make(map[string]bool)
	for _, r := range ours {
		sameName, sameAddress := r.Name == self.Name, r.Address == self.Address
		if sameName && sameAddress {
			return Choice{r.Dir, "the node has used it with the same name and address"}, nil
		}
		if sameName {
			byName = r.Dir
		}
		if sameAddress {
			byAddress = r.Dir
		}

		renamed = renamed || !names[r.Name] || seen[r.Name]
		seen[r.Name] = true
		if r.isMember() && !names[r.Name] && !addresses[r.Address] {
			orphans = append(orphans, r)
		}
	}

	switch {
	case renamed && byAddress != "":
		return Choice{byAddress, "the node has used it with the same address"}, nil
	case byName != "":
		return Choice{byName, "the node has used it with the same name"}, nil
	case len(orphans) == 0:
		return Choice{}, nil
	}

	doubt := "which had another name and another address"
	if len(orphans) > 1 {
		doubt += fmt.Sprintf(" (the same is true of %s in %s)", phrase.Count(len(orphans)-1, "other node"), f.Parent)
	}
	return Choice{}, f.unclear(orphans[0], self, doubt)
}

// defaultDir returns CLUSTER/NAME in f.Parent.
func (f Facts) defaultDir(self statedir.Node) string {
	return filepath.Join(f.Parent, component(cmp.Or(self.Cluster, "kith")), component(self.Name))
}

// freeDir returns the name of an unused directory, the same in each call.
func (f Facts) freeDir(self statedir.Node) string {
	dir := f.defaultDir(self)
	if f.runIn(dir).Dir != "" {
		return dir + "-" + digest(self.Peers+"\x00"+self.Key+"\x00"+self.Address)
	}
	return dir
}

// component converts any name to a valid name for a directory.
func component(name string) string {
	escaped := url.PathEscape(name)
	if len(escaped) > 128 || strings.Trim(escaped, ".") == "" {
		return "_" + digest(name)
	}
	return escaped
}

// advertised returns the entry of a node that may change its own address.
func advertised(entry *peers.Peer, host string) *peers.Peer {
	if entry = entry.Clone(); peerlist.Contradicts(entry, host) {
		peerlist.SetHost(entry, host)
	}
	return entry
}

func port(n statedir.Node) string {
	_, port, _ := net.SplitHostPort(n.Address) // "" for a damaged address
	return port
}

func isLoopback(n statedir.Node) bool {
	host, _, _ := net.SplitHostPort(n.Address)
	return (&peers.Peer{Domain: host}).IsLoopback()
}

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

	"github.com/kith-go/kith/internal/node/peerlist"
	"github.com/kith-go/kith/internal/phrase"
	"github.com/kith-go/kith/internal/storage/statedir"
	"github.com/kith-go/kith/peers"
)

// ErrUnclear means that it is not clear which state directory is this node's.
var ErrUnclear = errors.New("cannot identify this node's state directory")

// ErrOtherCluster means that the configured directory belongs to a node of another cluster.
var ErrOtherCluster = errors.New("it belongs to another cluster")

const inMemoryWarning = "a cluster of one keeps its state in memory: a restart loses all keys, and fencing tokens repeat"

// LeftBehind is state that may be this node's, although the operator seems to want another one.
type LeftBehind struct {
	// Dir is its directory, "" if there is none.
	Dir string
	// Deliberate reports that the node has a configured directory, or clearly is of another cluster.
	Deliberate bool
}

// Exists reports whether the state is still there. It blocks for the disk.
func (l LeftBehind) Exists() bool { return l.Dir != "" && exists(l.Dir) }

// chooseDir sets d.Dir, d.DirErr and d.LeftBehind for d.Owner.
//
// The state directory is a member's identity. So a node must find its own directory again after its
// name, address, label, key or file has changed, and must not use that of another cluster.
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

	if d.Dir, d.DirErr = f.existingDir(*d); d.Dir.Path != "" || d.DirErr != nil {
		return
	}
	replaced := filter(f.Runs, d.replaces)
	if run, ok := f.portHolder(slices.Concat(f.Elsewhere, replaced), d.Owner); ok {
		if !f.ParentIsSet && !d.replaces(run) {
			d.DirErr = unclear(run, "outside "+f.Parent+", where the node looks now")
			return
		}
		d.LeftBehind = LeftBehind{Dir: run.Dir, Deliberate: run.isOtherCluster(d.Owner)}
	}

	switch {
	case len(d.Start.Peers) < 2 && !f.Durable:
		d.Dir.Reason = "a cluster of one keeps its state in memory"
		d.warn(inMemoryWarning, "remedy", "set Config.Dir (kith agent --dir)")
	case f.ParentErr != nil:
		d.DirErr = f.ParentErr
	default:
		d.Dir = Choice{f.freeDir(d.Owner), "it is new: no directory in " + f.Parent + " belongs to this node"}
	}
}

// existingDir returns the directory of an earlier run in f.Parent, without a path if there is none.
func (f Facts) existingDir(d Decision) (Choice, error) {
	self := d.Owner
	ours := filter(f.Runs, func(r Run) bool { return sameCluster(r.Node, self) })

	named := slices.ContainsFunc(ours, func(r Run) bool { return r.Name == self.Name })
	if old := filepath.Join(f.Parent, self.Name); !named && slices.Contains(f.Unowned, old) {
		return Choice{old, "it has the node's name, and state of release 0.2.0"}, nil
	}
	if dir, err := chooseAmong(ours, self, d.Start); dir.Path != "" || err != nil {
		return dir, err
	}

	changed := filter(f.Runs, func(r Run) bool {
		return !sameCluster(r.Node, self) && !d.replaces(r) && f.hadPort(r, self)
	})
	if len(changed) == 1 && continues(changed[0].Node, d) && !changed[0].hasOtherFile(self) {
		// A setting may rename the cluster, or select another one.
		if r := changed[0]; conflict(r.Cluster, self.Cluster) && (r.Record.LabelSet || self.Record.LabelSet) && r.isMember() {
			return Choice{}, f.otherLabel(r, self)
		}
		return Choice{changed[0].Dir, "the node has used it before its label, key or peers file changed"}, nil
	}
	if i := slices.IndexFunc(changed, func(r Run) bool { return r.isMember() || r.FileGone && r.Peers != self.Peers }); i >= 0 {
		return Choice{}, unclear(changed[i], differences(changed[i], self))
	}
	return Choice{}, nil
}

// portHolder returns the first run of a member that may be this node's because of its port.
func (f Facts) portHolder(runs []Run, self statedir.Node) (Run, bool) {
	i := slices.IndexFunc(runs, func(r Run) bool { return r.isMember() && f.hadPort(r, self) })
	if i < 0 {
		return Run{}, false
	}
	return runs[i], true
}

// checkDir returns an error if the configured directory was last used in another cluster.
func (f Facts) checkDir(d Decision) error {
	former := f.runIn(f.Dir).Node
	if !conflict(former.Cluster, d.Owner.Cluster) || continues(former, d) {
		return nil
	}
	return fmt.Errorf("kith: state directory %s: %w: it was used by %s in cluster %q, and this node is in cluster %q; "+
		"give this node another directory with Config.Dir (kith agent --dir), or restore the name of the cluster; "+
		"if the cluster has a new label, run `rm %s`", d.Dir.Path, ErrOtherCluster, former.Name, former.Cluster, d.Owner.Cluster,
		phrase.Operands(filepath.Join(d.Dir.Path, statedir.OwnerFile)))
}

// unclear returns the error about state that may be this node's, with the command for each choice.
func unclear(r Run, doubt string) error {
	// Directly in a parent, a directory counts only if it is called after its node.
	aside := r.Dir + ".old"
	if r.Nested {
		aside = filepath.Dir(r.Dir) + "." + filepath.Base(aside)
	}

	return fmt.Errorf("kith: state directory: %w: %s has the state of %s at %s, %s: "+
		"to use that state, set Config.Dir (kith agent --dir %s); to start without it, run `mv %s`",
		ErrUnclear, r.Dir, r.Name, r.Address, doubt, phrase.Word(r.Dir), phrase.Operands(r.Dir, aside))
}

// otherLabel returns the error about state that would be this node's, if a setting had not replaced
// its label.
func (f Facts) otherLabel(r Run, self statedir.Node) error {
	return fmt.Errorf("%w; to keep a state for each label, start once with --dir %s",
		unclear(r, fmt.Sprintf("which had the label %q instead of %q", r.Cluster, self.Cluster)), phrase.Word(f.freeDir(self)))
}

// differences says why a run does not seem to be of this node's cluster.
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

// chooseAmong returns self's directory out of those of one cluster, without a path if there is none.
//
// The nodes of a machine choose independently and in any order, and must not choose the same
// directory. So names decide if the peers list has the names of all owners. Otherwise peers were
// renamed, possibly to former names of others, and addresses decide.
func chooseAmong(ours []Run, self statedir.Node, list *peers.Peers) (Choice, error) {
	names, addresses := make(map[string]bool), make(map[string]bool)
	for _, p := range list.Peers {
		if names[p.Name] = true; p.Name != self.Name {
			addresses[p.ControlEndpoint()] = true
		}
	}

	var byName, byAddress string
	var orphans []string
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
		if !names[r.Name] && !addresses[r.Address] {
			orphans = append(orphans, r.Dir)
		}
	}

	switch {
	case renamed && byAddress != "":
		return Choice{byAddress, "the node has used it with the same address"}, nil
	case byName != "":
		return Choice{byName, "the node has used it with the same name"}, nil
	case len(orphans) == 0:
		return Choice{}, nil
	case len(orphans) == 1:
		return Choice{orphans[0], "it is of this cluster, and belongs to no other peer"}, nil
	}
	return Choice{}, fmt.Errorf("kith: state directory: %w: none belongs to the name %s or the address %s, "+
		"and the peers list does not contain the owners of %s: "+
		"set Config.Dir (kith agent --dir) to this node's directory, or remove the directories that are not needed",
		ErrUnclear, self.Name, self.Address, strings.Join(orphans, ", "))
}

// freeDir returns the name of an unused directory, the same in each call.
func (f Facts) freeDir(self statedir.Node) string {
	dir := filepath.Join(f.Parent, component(cmp.Or(self.Cluster, "kith")), component(self.Name))
	if f.runIn(dir).Dir != "" {
		return dir + "-" + digest(self.Peers+"\x00"+self.Key+"\x00"+self.Address)
	}
	return dir
}

// component converts any name to that of a directory.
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

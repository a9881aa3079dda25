package locate

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/internal/raft/recovery"
	"github.com/kith-go/kith/internal/raft/statedir"
)

// This file keeps a node from starting empty beside a restore for its name. Restores are not among
// the Facts, because only a node without state needs the search for them.

// restore is a complete or unfinished restore for this node's name.
type restore struct {
	recovery.Content
	base peerlist.Base // has the backup's list, once the restore has written that
}

// checkRestores returns an error if a node that starts with the complete decision d would ignore a
// restore. It blocks on disk I/O.
func (f Facts) checkRestores(d *Decision, files disk.FS) error {
	if d.Dir.Path == "" {
		return nil
	}

	own := recovery.Inspect(files, d.Dir.Path)
	if own.Kind == recovery.Restored && own.IsFor(d.Owner.Name) && f.Dir == "" {
		base, _ := peerlist.LoadBase(files, own.Dir) // without a list, only the location identifies the restore
		if len(d.Start.Peers) == 1 && len(base.Read.Sorted()) > 1 && !f.isOfCluster(restore{own, base}, *d) {
			return fmt.Errorf("kith: state directory: %w: %s has the restore of a larger cluster with another label or port: "+
				"to use it, set Config.Dir (--dir %s); otherwise give this node another directory or label", ErrUnclear, own.Dir, phrase.Word(own.Dir))
		}
		d.Dir.Reason = "a backup was restored there for this node"
	}
	if own.Kind == recovery.Abandoned {
		d.warn("a restore or recovery was interrupted: starting with the former state", "dir", own.Dir,
			"remedy", "stop the node and repeat that command, or run `rm -rf "+phrase.Operands(own.Leftovers()...)+"`")
	}
	if hasState(own) {
		return nil
	}

	for _, r := range f.findRestores(files, d.Owner.Name) {
		if f.isInOwnPlace(r, own.Dir, d.Owner.Name) || f.isOfCluster(r, *d) {
			return f.passedOver(r, own.Dir)
		}
	}
	return nil
}

// checkRestoresBeforeJoin is checkRestores for a node that has no list yet, and might wait for a
// cluster that cannot begin without it. It sets d.Restored.
func (f Facts) checkRestoresBeforeJoin(d *Decision, files disk.FS) error {
	name, dir := cmp.Or(f.Name, d.Former.Name, f.Hostname), f.WorkDir.abs(d.Former.Dir)
	mayBeOwn := func(r Run) bool { return r.isMember() && r.Name == name }
	if f.stateRoot() == "" || slices.ContainsFunc(f.Runs, mayBeOwn) || dir != "" && hasState(recovery.Inspect(files, dir)) {
		return nil
	}

	var refusal error
	for _, r := range f.findRestores(files, name) {
		own := cmp.Or(dir, f.freeDir(statedir.Node{Cluster: f.label(r.base.Read), Name: name}))
		if r.Kind == recovery.Restored && dir == "" && (r.Dir == own || r.Dir == filepath.Join(f.Parent, name)) {
			run := readRun(files, statedir.Dir{Path: r.Dir})
			run.Name, run.Base = name, r.base
			d.Restored = append(d.Restored, run)
		} else if refusal == nil && f.isInOwnPlace(r, own, name) {
			refusal = f.passedOver(r, own)
		}
	}
	if len(d.Restored) > 0 {
		return nil
	}
	return refusal
}

func hasState(c recovery.Content) bool {
	return c.Kind != recovery.NoState && c.Kind != recovery.Unfinished
}

// stateRoot returns the directory that an operator would call the node's state directory.
func (f Facts) stateRoot() string { return cmp.Or(f.WorkDir.abs(f.Dir), f.Parent) }

func (f Facts) findRestores(files disk.FS, name string) (all []restore) {
	for _, c := range recovery.Find(files, f.stateRoot(), name) {
		base, _ := peerlist.LoadBase(files, c.BaseDir(files)) // without a list, only the location identifies the restore
		all = append(all, restore{c, base})
	}
	return all
}

// isInOwnPlace reports whether the location of a restore shows that it is for this node. own is the
// node's state directory. A restore in another location may be for another service whose node has the
// same name.
func (f Facts) isInOwnPlace(r restore, own, name string) bool {
	return slices.Contains([]string{own, filepath.Dir(own), f.stateRoot(), filepath.Join(f.stateRoot(), name)}, r.Dir)
}

// isOfCluster reports whether the list of a restore has the same label as the node's list, and does not
// give the node another control port.
func (f Facts) isOfCluster(r restore, d Decision) bool {
	// A backup does not record a label that comes from a setting. Only the path CLUSTER/NAME shows such
	// a label.
	if cluster := filepath.Dir(r.Dir); d.Owner.Record.LabelSet && cluster != f.stateRoot() && filepath.Base(cluster) != component(d.Owner.Cluster) {
		return false
	}

	entry, err := r.base.Read.Get(d.Owner.Name)
	return r.base.Read != nil && label(r.base.Read) == label(d.Start) && (err != nil || entry.Control() == d.Self.Control())
}

// passedOver returns the error of a node that would start empty in the directory own.
func (f Facts) passedOver(r restore, own string) error {
	discard := fmt.Sprintf("if the cluster still runs, or to start without the restore, run `kith reset --dir %s`", phrase.Word(r.Dir))
	if r.Kind == recovery.Unfinished {
		return fmt.Errorf("kith: state directory: %s has an unfinished restore or recovery: "+
			"run the same `kith restore` or `kith recover` again, as the node's user; %s", r.Dir, discard)
	}

	// The command names the owner, so that root can run it, too.
	dirs := []string{own}
	if cluster := filepath.Dir(own); f.Dir == "" && cluster != f.Parent {
		dirs = []string{cluster, own}
	}
	move := fmt.Sprintf("install -d -m 700 -o %d %s && cd %s && mv %s %s",
		os.Geteuid(), phrase.Operands(dirs...), phrase.Word(r.Dir), phrase.Operands(r.Files...), phrase.Word(own))

	return fmt.Errorf("kith: state directory: %w: %s has a restore for %s, but the node looks in %s: "+
		"to begin a new cluster with the restore, run `%s`, or set Config.Dir (--dir %s); %s",
		ErrUnclear, r.Dir, r.Name, own, move, phrase.Word(r.Dir), discard)
}

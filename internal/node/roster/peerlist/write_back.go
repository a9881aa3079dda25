package peerlist

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/kith-go/kith/internal/base/safefile"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/peers"
)

// WriteBack makes the node write changes of the agreed list to its peers file. It must be called
// before the first Edit.
func (r *Reconciler) WriteBack(path string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.file = path
}

// Adopt makes the agreed list the own list of a node that has none, and creates the peers file. It
// blocks on the disk.
func (r *Reconciler) Adopt(list *peers.Peers) error {
	if !r.listless || !r.IsAway() { // placeholders must not replace the stored addresses
		r.save(Base{Read: list, Agreed: r.LastAgreed()}) // LastAgreed has the addresses of the known members
	}
	if r.file != "" {
		if err := list.Dump(r.file); err != nil {
			return fmt.Errorf("kith: %w", err)
		}
	}
	return r.Edit(list)
}

// readFile reads the file that this node also writes. If it is not usable, the former content counts.
func (r *Reconciler) readFile() {
	if r.file == "" {
		return
	}
	if list, err := loadFile(r.file); err == nil && r.check(list) == nil {
		r.setOwn(list)
	}
}

// setOwn records new content of the peers file, which this node also writes.
func (r *Reconciler) setOwn(list *peers.Peers) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.own == r.standIn || !Same(r.own, list) {
		r.own = list
		r.checkOwn()
		wakeup.Signal(r.recount)
	}
}

// writeBack updates this node's own list from the agreed list, and reports whether it has written
// the file. After a failure, it tries again at the next change of either list.
func (r *Reconciler) writeBack(ctx context.Context, agreed *peers.Peers) bool {
	r.mu.Lock()
	if r.listless && !r.away {
		r.own = agreed
	}
	r.written = cmp.Or(r.written, r.base.Agreed, r.base.Read, r.own)
	r.mu.Unlock()
	if r.file == "" || Same(r.written, agreed) {
		return false
	}

	lock, err := safefile.LockDir(ctx, filepath.Dir(r.file))
	if err == nil {
		defer lock.Close()
		err = r.updateFile(agreed)
	}
	if err != nil {
		r.log.Warn("cannot write the agreed peers list to the peers file", "path", r.file, "error", err)
		return false
	}
	r.written = agreed
	return true
}

// updateFile writes only the entries that the cluster has changed. The file's other entries may
// contain edits that have not reached a majority of the voters yet.
func (r *Reconciler) updateFile(agreed *peers.Peers) error {
	next := agreed
	file, err := loadFile(r.file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	default:
		before, now, changes := entriesOf(r.written), entriesOf(agreed), make(entries)
		for name := range before.with(now) {
			if before[name].hash != now[name].hash {
				changes[name] = now[name]
			}
		}
		if edited := entriesOf(file).with(changes).list(); edited.Validate() == nil {
			next = edited
		}
		next = Rewrite(file, next)
	}

	if err != nil || !Same(file, next) {
		if err := next.Dump(r.file); err != nil {
			return err
		}
		r.log.Info("wrote the agreed peers list to the peers file", "path", r.file)
	}
	r.setOwn(next)
	return nil
}

// Rewrite returns a copy of list with the order, the shape and the unknown keys of a file.
func Rewrite(file, list *peers.Peers) *peers.Peers {
	next := file.Clone()
	next.Peers = nil
	if !sameInfo(file, list) {
		next.Info = list.Clone().Info
	}

	unplaced := ByName(list)
	for _, p := range slices.Concat(file.Peers, list.Sorted()) {
		if now := unplaced[p.Name]; now != nil {
			next.Peers = append(next.Peers, now.Clone())
			delete(unplaced, p.Name)
		}
	}
	return next
}

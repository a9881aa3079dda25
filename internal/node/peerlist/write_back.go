package peerlist

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/kith-go/kith/internal/storage/safefile"
	"github.com/kith-go/kith/peers"
)

// WriteBack makes the content of this node's file follow the agreed list. path is the file, "" for a node without one, which only
// remembers the list for its next start. self is the node's name: a list without its address is not written. It must be called before Run.
func (r *Reconciler) WriteBack(path, self string) { r.file, r.self = path, self }

// Adopt takes the agreed list as that of a node that has none of its own, and creates the file. It blocks for the disk.
func (r *Reconciler) Adopt(list *peers.Peers) error {
	r.mu.Lock()
	r.base, r.writing, r.proposed = nil, nil, nil
	r.mu.Unlock()
	if r.file != "" {
		if err := r.save(Base{Read: list}); err != nil {
			return fmt.Errorf("kith: %w", err)
		}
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
	if list, err := loadFile(r.file); err == nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.setEdited(list)
	}
}

// writeBack writes the agreed list if it differs from the file.
func (r *Reconciler) writeBack(ctx context.Context) error {
	if r.self == "" {
		return nil
	}
	r.mu.Lock()
	m := r.merged()
	r.expireUndone()
	before, base, conflicts := r.edited, r.base, len(r.conflicts)+len(r.undone)+len(r.waiting.Peers)
	r.mu.Unlock()
	next := rewrite(before, m.list)
	if self, err := m.list.Get(r.self); err != nil || HasVacated(self) || m.revision == 0 || m.differs || conflicts > 0 || Same(before, next) {
		return nil
	}
	if r.file != "" {
		if written, err := r.replaceFile(ctx, base, before, next); err != nil || !written {
			return err
		}
	}
	r.mu.Lock()
	r.base, r.edited = next, next
	r.mu.Unlock()
	return r.save(Base{Read: next})
}

// replaceFile writes a list to the file, unless that has been edited since before was read: such an edit counts first. The base has both
// contents meanwhile, so that the file never looks edited after a crash (S18).
func (r *Reconciler) replaceFile(ctx context.Context, base, before, next *peers.Peers) (written bool, err error) {
	lock, err := safefile.LockDir(ctx, filepath.Dir(r.file))
	if err == nil {
		defer lock.Close()
		var now *peers.Peers
		if now, err = peers.LoadFrom(r.file); err == nil && !Same(now, before) {
			return false, nil
		}
	}
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		if err := r.save(Base{Read: base, Writing: next}); err != nil {
			return false, err
		}
		err = next.Dump(r.file)
	}
	if err != nil { // the next change of the list tries again
		r.log.Warn("cannot write the agreed peers list to the peers file", "path", r.file, "error", err)
		return false, nil
	}
	r.wrote = true
	r.log.Info("wrote the agreed peers list to the peers file", "path", r.file)
	return true, nil
}

// rewrite returns the list with the order and the unknown keys of the file.
func rewrite(file, list *peers.Peers) *peers.Peers {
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

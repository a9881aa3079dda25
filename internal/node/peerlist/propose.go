package peerlist

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/late"
)

const (
	// retryPause is the time between two attempts to propose an edit.
	retryPause = 250 * time.Millisecond
	// rereadPause is longer than the watcher of the file takes to notice a change.
	rereadPause = 3 * time.Second
	// askPause is the time between two requests for opinions, while a removal waits.
	askPause = 2 * time.Second
	// barrierTimeout bounds one attempt to learn the present list.
	barrierTimeout = 5 * time.Second
)

// errNotAnnounced marks a failure that may last, as at a full quota, and so is retried slowly.
var errNotAnnounced = errors.New("the announcement of a removal has failed")

// Run follows the agreed list and proposes this node's edits, until ctx ends.
func (r *Reconciler) Run(ctx context.Context) {
	agreed, cancel := r.cluster.WatchPeers()
	defer cancel()
	defer r.cluster.OnRemoval(r.wake)()
	if r.server != nil {
		var rechecking sync.WaitGroup
		defer rechecking.Wait()
		rechecking.Go(func() { r.recheck(ctx) })
	}

	var reread <-chan time.Time
	for ctx.Err() == nil {
		var retry <-chan time.Time
		err := r.reconcile(ctx)
		if errors.Is(err, errNotAnnounced) {
			r.log.Debug("cannot announce a removal yet", "error", err)
			retry = time.After(askPause)
		} else if err != nil && !errors.Is(err, ErrNotMember) && !errors.Is(err, ErrListChanged) { // for those two, agreed receives a value
			r.log.Debug("cannot propose a change of the peers list yet", "error", err)
			retry = time.After(retryPause)
		} else if r.Waiting().Blocked != "" && r.server == nil { // with a server, recheck wakes this loop
			retry = time.After(askPause)
		}
		if r.wrote { // the watcher sees no change if an edit restores the former content at once
			r.wrote, reread = false, time.After(rereadPause)
		}

		select {
		case <-reread:
		case <-agreed:
		case <-r.changed:
		case <-retry:
		case <-ctx.Done():
		}
	}
}

// reconcile applies the list, and proposes it unless it is the agreed one.
func (r *Reconciler) reconcile(ctx context.Context) error {
	r.readFile()
	m, ok := r.applyMerged(ctx)

	// A node that is cut off takes all others for stopped, so it must not propose their removal.
	if ok && len(m.ask) > 0 {
		cutOff := r.barrier(ctx)
		r.askOpinions(ctx, m)
		if m, ok = r.applyMerged(ctx); cutOff != nil {
			return cutOff
		}
	}

	// An edit that changes nothing is done. That is only true of the present list, and this node's
	// copy may be older. A proposal needs no such check, because it names its revision.
	if ok && !m.differs && r.isPending(m) {
		if err := r.barrier(ctx); err != nil {
			return err
		}
		confirmed := m.edited
		if m, ok = r.applyMerged(ctx); m.edited != confirmed {
			return nil // Edit has woken Run
		}
	}
	if !ok {
		return nil
	}

	if r.mayStillApply(m) { // the next revision decides that
		return cmp.Or(r.cluster.ProposePeers(ctx, m.agreed, m.revision), ErrListChanged)
	}
	if m.differs {
		if err := r.propose(ctx, m); err != nil {
			return err
		}
		m.agreed, m.revision = m.list, m.revision+1
	}
	if m.revision == 0 {
		return ErrNotMember
	}

	if err := r.advance(m, Base{Read: m.next}); err != nil {
		return err
	}
	written := r.writeBack(ctx)
	if err := r.announce(ctx, m); err != nil {
		return errors.Join(written, errNotAnnounced, err)
	}
	return written
}

func (r *Reconciler) barrier(ctx context.Context) error {
	ctx, cancel := late.From(ctx).WithTimeout(ctx, barrierTimeout, late.Commit)
	defer cancel()
	return r.cluster.Barrier(ctx)
}

// applyMerged applies the list that this node wants. It returns false if that is not usable.
func (r *Reconciler) applyMerged(ctx context.Context) (merger, bool) {
	r.applying.Lock()
	defer r.applying.Unlock()
	r.mu.Lock()
	m := r.merged()
	r.mu.Unlock()

	err := r.apply(m.list)
	if err != nil && ctx.Err() == nil {
		r.log.Warn("the peers list cannot be used, and this node proposes no edits until it changes", "error", err)
	}
	return m, err == nil
}

// isPending reports whether the base is about to change.
func (r *Reconciler) isPending(m merger) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.proposed != nil || !Same(r.base, m.next)
}

// mayStillApply reports whether an earlier proposal, of other content than the present one, can still take effect.
func (r *Reconciler) mayStillApply(m merger) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.proposed != nil && m.revision > 0 && m.revision == r.revision && !Same(r.proposed, m.edited)
}

// propose makes m.list the agreed one. The result may never be known, so what was proposed is on disk before.
func (r *Reconciler) propose(ctx context.Context, m merger) error {
	if m.revision == 0 && m.agreed != nil {
		return ErrNotMember
	}
	if m.revision == 0 || r.server != nil { // the first list of the cluster and a server's are no edits
		return r.cluster.ProposePeers(ctx, m.list, m.revision)
	}

	first := r.proposed == nil // only this goroutine changes it
	if err := r.advance(m, Base{Read: m.base, Proposed: m.edited}); err != nil {
		return err
	}
	err := r.cluster.ProposePeers(ctx, m.list, m.revision)
	if first && errors.Is(err, ErrListChanged) { // the cluster certainly does not have the edit from this node
		r.mu.Lock()
		if Same(r.edited, m.edited) { // else it is the base of the newer edit, if another node has made the same one
			r.proposed = nil
		}
		r.mu.Unlock()
	}
	return err
}

// advance replaces the base by one that is valid at the revision of m: on disk, then in memory.
func (r *Reconciler) advance(m merger, next Base) error {
	next.Agreed, next.Revision, next.FileRecord = m.agreed, m.revision, m.record
	r.mu.Lock()
	if _, err := m.agreed.Get(r.name); err != nil { // this node may have to start again before it has handed over its vote
		next.Agreed = r.saved
	}
	next.Served = r.compared.served
	same := r.revision == next.Revision && Same(r.base, next.Read) && (r.proposed == nil) == (next.Proposed == nil)
	same = same && slices.Equal(r.served, next.Served) && r.stored.equal(m.record)
	r.mu.Unlock()
	if !same {
		if err := r.write(next); err != nil {
			return err
		}
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.base, r.proposed, r.revision, r.saved = next.Read, next.Proposed, next.Revision, next.Agreed
	r.served, r.record, r.stored = next.Served, m.record, m.record
	for _, c := range m.undone {
		if !slices.Contains(r.undone, c) {
			r.undone = append(r.undone, c)
		}
	}
	return nil
}

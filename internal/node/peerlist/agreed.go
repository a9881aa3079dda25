package peerlist

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/storage/disk"
	"github.com/kith-go/kith/peers"
)

// ErrListChanged is returned by Cluster.ProposePeers if the agreed list has another revision by now.
var ErrListChanged = errors.New("the agreed peers list has changed")

// ErrNotMember is returned by Cluster.ProposePeers if this node is not a member of a cluster yet.
var ErrNotMember = errors.New("kith: this node is not a member of a cluster yet")

// Cluster holds the peers list that all nodes have agreed on.
type Cluster interface {
	// AgreedPeers returns the list and its revision, which is 0 if there is none yet, or if this node does not know it.
	AgreedPeers() (list *peers.Peers, revision uint64)
	// PeersHistory returns the agreed lists from a revision on, by revision, as far as this node remembers them.
	PeersHistory(since uint64) map[uint64]*peers.Peers
	// MemberPeers returns the entries of the members, nil if they are unknown.
	MemberPeers() *peers.Peers
	// Voters returns the names of the voters, and the nodes that gossip sees alive.
	Voters() (voters []string, alive map[string]bool)
	// AskOpinion asks a peer about its own list. It blocks until ctx ends at the latest, and returns nil without an answer.
	AskOpinion(ctx context.Context, p *peers.Peer) *Opinion
	// Barrier blocks until this node has every change that was agreed before the call, or ctx ends.
	Barrier(ctx context.Context) error
	// ProposePeers replaces the list if it is still at that revision. It blocks until the result is known, or ctx ends.
	ProposePeers(ctx context.Context, list *peers.Peers, revision uint64) error
	// WatchPeers returns a channel that receives a value after each change of the list, and when this node becomes a member.
	WatchPeers() (changed <-chan uint64, cancel func())

	// Releases returns the release of each member by name, "" if gossip does not know it.
	Releases() map[string]string
	// Removals returns the removals that nodes have announced, by node.
	Removals() map[string]state.Removal
	// SetRemoval stores a node's announcement. It blocks until the result is known, or ctx ends.
	SetRemoval(ctx context.Context, node string, r state.Removal) error
	// DeleteRemoval deletes a node's announcement, and blocks as SetRemoval does.
	DeleteRemoval(ctx context.Context, node string) error
	// OnRemoval calls fn after each change of this node's announcement. fn must not block.
	OnRemoval(fn func()) (cancel func())
}

// Reconciler determines the current list: the one that the cluster has agreed on, with the changes
// that this node proposes (S18). For a file these are its edits: the difference between the content
// that the node has last read (the base) and newer content. For a server they are the difference
// between its answer and the agreed list. The function decide holds back the doubtful ones.
type Reconciler struct {
	cluster Cluster
	fs      disk.FS
	dir     string // of the base; "" keeps it in memory
	log     *slog.Logger
	apply   func(*peers.Peers) error

	changed chan struct{} // contains a token if there may be something to propose
	differs chan struct{} // contains a token if the server's peers have differed from the agreed ones

	file, self string        // see WriteBack
	name       string        // see Describe
	server     *peers.Syncer // nil unless the list comes from one
	ignored    File          // see Ignore
	standIn    *peers.Peers  // see StandIn
	wrote      bool          // the file, since Run has last looked; belongs to Run

	applying  sync.Mutex // serialises calls of apply, so that the last one has the newest list; locked before mu
	mu        sync.Mutex // guards the fields below
	base      *peers.Peers
	writing   *peers.Peers // see Base; nil after the first Edit
	proposed  *peers.Peers // see Base
	revision  uint64       // see Base
	saved     *peers.Peers // Base.Agreed
	served    []string     // Base.Served
	record    FileRecord   // belongs to base, and is replaced with it
	stored    FileRecord   // as advance has last written it
	agreed    *peers.Peers // the latest that this process has seen
	edited    *peers.Peers
	conflicts []Conflict
	undone    []Conflict          // until the file or the agreed list has another entry
	compared  comparison          // of the server's answers
	past      past                // of the server's answers
	opinions  map[string]*Opinion // see facts; nil while none are needed
	counted   []string            // see facts
	waiting   Waiting
}

// NewReconciler returns a Reconciler. dir is the state directory, "" without one. apply applies a list, or returns an
// error. Edit or Adopt must be called with the first list before anything else happens.
func NewReconciler(cluster Cluster, fs disk.FS, dir string, log *slog.Logger, apply func(*peers.Peers) error) (*Reconciler, error) {
	r := &Reconciler{cluster: cluster, fs: fs, dir: dir, log: log, apply: apply, changed: make(chan struct{}, 1), differs: make(chan struct{}, 1)}
	if dir == "" {
		return r, nil
	}
	base, err := LoadBase(fs, dir)
	if _, damaged := errors.AsType[*damagedBaseError](err); damaged { // without a base the file only provides contacts
		log.Warn("the former peers list cannot be read: edits since the last run are not applied", "dir", dir, "error", err)
	} else if err != nil {
		return nil, err
	}
	r.base, r.writing, r.proposed, r.revision, r.saved = base.Read, base.Writing, base.Proposed, base.Revision, base.Agreed
	r.served, r.record, r.stored = base.Served, base.FileRecord, base.FileRecord
	return r, nil
}

// Describe names this node and the server of its list, which may be nil. It must be called before the first Edit.
func (r *Reconciler) Describe(name string, server *peers.Syncer) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.name, r.server = name, server
	if server != nil { // Base.Read is the last answer, also of a release without Base.Served
		r.compared.served = sortedSet(r.served, namesOf(r.base))
		r.past.answer = r.base
	}
}

// Edit takes the present content of this node's peers file. Its edits apply on this node at once, and in the cluster when
// Run has proposed them. The first call blocks for the disk.
func (r *Reconciler) Edit(list *peers.Peers) error {
	first, err := r.edit(list)
	if err != nil {
		return err
	}
	if first {
		if err := r.save(Base{Read: list}); err != nil {
			r.log.Warn("cannot save the peers list: edits before the next start may be ignored", "dir", r.dir, "error", err)
		}
	}
	r.wake()
	return nil
}

// edit returns whether list is no edit, because it is the first content that this node reads.
func (r *Reconciler) edit(list *peers.Peers) (first bool, err error) {
	r.applying.Lock()
	defer r.applying.Unlock()
	r.mu.Lock()
	if r.file != "" && r.edited != nil { // list may be older than what this node has written since: Run reads the file
		r.mu.Unlock()
		return false, nil
	}
	if first = r.base == nil || r.writing != nil && Same(r.writing, list); first {
		r.base, r.proposed = list, nil
	}
	r.writing = nil
	before := r.edited
	if before == nil {
		r.past.self = ByName(list)[r.name]
	}
	r.setEdited(list)
	merged := r.merged()
	r.mu.Unlock()
	if err = r.apply(merged.list); err != nil {
		r.mu.Lock()
		r.edited = before
		r.mu.Unlock()
	}
	return first, err
}

// setEdited takes new content of the file. If it changes an entry again whose former edit the cluster
// has already, that one is its base, although Run has not recorded it yet. mu is held.
func (r *Reconciler) setEdited(list *peers.Peers) {
	base, former, mine, now := entries(r.base), entries(r.edited), entries(list), entries(r.agreed)
	for name, value := range former {
		if value != base[name] && value != mine[name] && value == now[name] {
			base[name] = value
			r.base = fromEntries(base)
		}
	}
	r.edited = list
}

func (r *Reconciler) wake() { signal(r.changed) }

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Lists returns the content of this node's file, nil without one; the list that the cluster has agreed on, nil if this node does not know it;
// and the one that this node wants.
func (r *Reconciler) Lists() (file, agreed, wanted *peers.Peers) {
	r.mu.Lock()
	defer r.mu.Unlock()
	m := r.merged()
	if m.revision > 0 {
		agreed = m.agreed.Clone()
	}
	if r.self == "" || r.file != "" {
		file = r.edited
	}
	return file, agreed, m.list
}

// LastAgreed returns the latest agreed list that this node knows, also from an earlier run, nil if there is none. It must not be changed.
func (r *Reconciler) LastAgreed() *peers.Peers {
	r.mu.Lock()
	defer r.mu.Unlock()
	return cmp.Or(r.agreed, r.saved)
}

// Restored returns this node's entry if an edit of its file has put that back, else nil. A removed
// node cannot propose this edit, and asks a member to make it.
func (r *Reconciler) Restored() *peers.Peer {
	r.mu.Lock()
	defer r.mu.Unlock()

	lacks := func(list *peers.Peers) bool { return list != nil && ByName(list)[r.name] == nil }
	if r.server == nil && (lacks(r.base) || lacks(r.proposed)) {
		return ByName(r.edited)[r.name]
	}
	return nil
}

// Conflicts returns the edits that were not applied.
func (r *Reconciler) Conflicts() []Conflict {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.expireUndone()

	all := slices.Concat(r.conflicts, r.undone)
	if r.waiting.Blocked != "" {
		all = append(all, Conflict{Blocked: r.waiting.Blocked})
	}
	return all
}

// expireUndone ends the reports of edits that the file no longer has, or that the cluster has now. mu is held.
func (r *Reconciler) expireUndone() {
	if len(r.undone) > 0 {
		mine, now := entries(r.edited), entries(r.agreed)
		r.undone = slices.DeleteFunc(r.undone, func(c Conflict) bool { return mine[c.Entry] != c.Edited || now[c.Entry] == c.Edited })
	}
}

// save writes other content of the file, at the present revision.
func (r *Reconciler) save(base Base) error {
	r.mu.Lock()
	base.Agreed, base.Revision, base.Served = r.saved, r.revision, r.served
	base.FileRecord = r.record
	r.mu.Unlock()
	return r.write(base)
}

func (r *Reconciler) write(base Base) error {
	if r.dir == "" {
		return nil
	}
	return base.Save(r.fs, r.dir)
}

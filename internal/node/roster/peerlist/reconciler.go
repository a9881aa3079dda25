package peerlist

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/peers"
)

// ErrListChanged is returned by a Cluster if the agreed list or its count has another revision by now.
var ErrListChanged = errors.New("the agreed peers list has changed")

// ErrCountRefused is wrapped by the error of a Cluster whose limits leave no room for a count.
var ErrCountRefused = errors.New("kith: store the count of the peers lists")

// ErrNotMember is returned by Cluster.ProposePeers if this node is not a member of a cluster yet.
var ErrNotMember = errors.New("kith: this node is not a member of a cluster yet")

const (
	// cutOffTime is how long a node is without a leader before it looks for the others where its own
	// list has them. It is longer than an election.
	cutOffTime = 5 * time.Second
	// moveTime is how long a node that has started elsewhere does the same, unless it is listed sooner.
	moveTime = 15 * time.Second
)

// Cluster holds the peers list that all nodes have agreed on. Methods with a context block until it
// ends at the latest, and the others do not block.
type Cluster interface {
	// AgreedPeers returns the list and its revision, which is 0 if there is none yet, or if this node does not know it.
	AgreedPeers() (list *peers.Peers, revision uint64)
	// MemberPeers returns the entries of the members, nil if they are unknown.
	MemberPeers() *peers.Peers
	// Leader returns the name of the leader, "" if this node knows none.
	Leader() string
	// Voters returns the names of the voters.
	Voters() []string
	// ListState returns all that a count reads of the state, and ListPending a part of that.
	ListState() Replicated
	ListPending() state.ListPending
	// WatchPeers returns a channel that receives a value after each change of the list, the members or the leader.
	WatchPeers() (changed <-chan uint64, cancel func())
	// Subscribe does the same for the keys with a prefix.
	Subscribe(prefix string) (changed <-chan uint64, cancel func())

	// Alive reports whether gossip sees a node alive.
	Alive(name string) bool
	// Contacts returns the last known control addresses of nodes, by name.
	Contacts() map[string]string
	// Ask gets the [Reconciler.Answer] of a node. It returns false if that does not run at addr.
	Ask(ctx context.Context, name, addr string, q Question) (r Report, runs bool)

	// Barrier waits until this node has every change that was agreed before the call.
	Barrier(ctx context.Context) error
	// AnnounceOmitted tells exactly these nodes that their removal is due, and returns the names of
	// those whose work needs more time. It does not wait for that work.
	AnnounceOmitted(ctx context.Context, nodes []*peers.Peer) (busy []string)
	// Drain moves the remaining work of nodes that are about to be removed.
	Drain(ctx context.Context, nodes []*peers.Peer)
	// ProposePeers replaces the list if it is still at that revision.
	ProposePeers(ctx context.Context, list *peers.Peers, revision uint64) error
	// CommitCount replaces the list and the count of from, both or neither, and stores what waits.
	CommitCount(ctx context.Context, from Replicated, list *peers.Peers, count state.ListCount, pending state.ListPending) error
}

// Replicated is what the replicated state says about the list at one moment.
type Replicated struct {
	Agreed   *peers.Peers
	Revision uint64 // of Agreed, 0 if there is none
	Voters   []string
	// Nonmembers are the peers of Agreed that are no members.
	Nonmembers []string
	// Renamed has the name in Agreed of each member that still has a former name, by that name.
	Renamed map[string]string
	// Inherited means that the state is from a release that stored no count, and ignored some lists.
	Inherited bool
	Count     state.StoredCount
	Pending   state.ListPending
}

// Reconciler keeps a node's own list and the cluster's apart, because the own one may be old or wrong
// (S18). The node uses the cluster's list, and reports its own to the leader, which counts them; see
// decide. Its methods are safe for concurrent use, unless they must be called before Run.
type Reconciler struct {
	cluster Cluster
	fs      disk.FS
	dir     string // of the base; "" keeps it in memory
	log     *slog.Logger
	check   func(*peers.Peers) error
	apply   func(*peers.Peers) error

	// Each of these contains a token if there is something to do.
	edited    chan struct{} // follow the own list
	recount   chan struct{} // count, or ask the leader to
	fetchNow  chan struct{} // ask the server
	fetchSoon chan struct{} // ask the server before its interval is over

	// These are set before Run.
	self     *peers.Peer // that this node runs with
	started  time.Time
	source   Source
	standIn  *peers.Peers
	file     string // see WriteBack
	listless bool
	seeds    []string // see StartWithoutList

	written *peers.Peers // the agreed list whose changes the file has; belongs to Run

	applying sync.Mutex   // serialises calls of apply, so that the last one has the newest list; locked before mu
	applied  *peers.Peers // guarded by applying

	mu        sync.Mutex // guards the fields below
	base      Base       // as on disk
	own       *peers.Peers
	agreed    *peers.Peers // the latest that this process has seen
	followed  uint64       // the revision of the list that Run has last dealt with
	placed    bool         // the agreed list has had this node's claim during this run
	away      bool         // see StartAt
	homeSince time.Time    // since when an away node is listed where it runs
	hadLeader bool
	lostAt    time.Time // since when this node knows no leader, zero while it does
	unlisted  time.Time // when an unlisted node has last caused a count
	differing []string  // see checkOwn
	foreign   error     // see checkOwn
	failure   error     // why this leader keeps failing to store a count
}

// NewReconciler returns a Reconciler. dir is the state directory, "" without one. check says why the node
// cannot have a list as its own, and apply applies the current list. Describe, and then Edit or Adopt, must be called before Run.
func NewReconciler(cluster Cluster, fs disk.FS, dir string, log *slog.Logger, check, apply func(*peers.Peers) error) (*Reconciler, error) {
	r := &Reconciler{
		cluster:   cluster,
		fs:        fs,
		dir:       dir,
		log:       log,
		check:     check,
		apply:     apply,
		edited:    make(chan struct{}, 1),
		recount:   make(chan struct{}, 1),
		fetchNow:  make(chan struct{}, 1),
		fetchSoon: make(chan struct{}, 1),
	}
	if dir == "" {
		return r, nil
	}

	var err error
	r.base, err = LoadBase(fs, dir)
	if _, damaged := errors.AsType[*damagedBaseError](err); damaged {
		log.Warn("the former peers list cannot be read", "dir", dir, "error", err)
	} else if err != nil {
		return nil, err
	}
	return r, nil
}

// Describe states the entry of this node, and where its list comes from. It must be called before the first Edit.
func (r *Reconciler) Describe(self *peers.Peer, source Source) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.self, r.source, r.started = self, source, time.Now()
}

// StandIn names the list of the last run, which Edit gets because the file is not usable. It must be
// called before the first Edit.
func (r *Reconciler) StandIn(list *peers.Peers) { r.standIn = list }

// Edit takes the present content of this node's own list, which must not be changed afterwards. It
// returns the error of check or apply. The first call blocks for the disk.
func (r *Reconciler) Edit(list *peers.Peers) error {
	if err := r.check(list); err != nil {
		return err
	}

	r.mu.Lock()
	if r.file == "" || r.own == nil { // else list may be older than what this node has written since: Run reads the file
		r.own = list
		r.checkOwn()
	}
	first := r.base.Read == nil
	r.mu.Unlock()

	if first {
		r.save(Base{Read: list})
	}
	wakeup.Signal(r.edited)
	if r.file == "" {
		wakeup.Signal(r.recount)
	}

	r.applying.Lock()
	defer r.applying.Unlock()
	_, _, r.applied = r.Lists()
	return r.apply(r.applied)
}

// Lists returns this node's own list, nil without one; the list that the cluster has agreed on, nil if
// this node does not know it; and the one that it uses. They must not be changed. It does not block.
func (r *Reconciler) Lists() (own, agreed, current *peers.Peers) {
	own, agreed, current, _ = r.lists()
	return own, agreed.Clone(), current.Clone()
}

// Expected returns the peers that a restored node expects in its cluster (S19). These are the peers
// of its own list or, if it has none, of the current list. The result must not be changed. Expected
// does not block.
//
// The founder of a cluster that has grown by joins lists only itself. If it runs at its former
// address, it expects the peers of the restored list and of the agreed list. The agreed list is not
// enough, because the count can soon replace it with the node's own list (S18).
func (r *Reconciler) Expected() *peers.Peers {
	own, _, current, _ := r.lists()
	if own == nil || len(own.Peers) > 1 {
		return cmp.Or(own, current)
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if listed, err := r.base.Restored.Get(r.self.Name); err != nil || listed.ControlEndpoint() != r.self.ControlEndpoint() {
		return own
	}
	return entriesOf(r.base.Restored).with(entriesOf(r.agreed)).list()
}

// restoredList returns the cluster's list at the restore or recovery that this node has begun its
// cluster with, or nil. It must not be changed.
func (r *Reconciler) restoredList() *peers.Peers {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.base.Restored
}

// lists is Lists with the revision of agreed.
func (r *Reconciler) lists() (own, agreed, current *peers.Peers, revision uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if agreed, revision = r.cluster.AgreedPeers(); revision > 0 {
		r.agreed = agreed
	} else {
		agreed = nil
	}
	r.checkOwn()

	if r.cluster.Leader() != "" {
		r.hadLeader, r.lostAt = true, time.Time{}
	} else if r.lostAt.IsZero() {
		r.lostAt = time.Now()
	}
	r.checkAway()

	if !r.listless {
		own = r.own
	}
	return own, agreed, r.current(), revision
}

// current returns the list that this node uses: the cluster's. But while it looks for the cluster,
// its own entries come first, because all nodes may have moved. mu is held.
func (r *Reconciler) current() *peers.Peers {
	if r.agreed == nil || r.away {
		return r.own
	}

	listed, _ := r.agreed.Get(r.self.Name)
	moved := !r.placed && listed != nil && !sameEndpoint(listed, r.self) && time.Since(r.started) < moveTime
	cutOff := !r.hadLeader || listed != nil && !r.lostAt.IsZero() && time.Since(r.lostAt) >= cutOffTime
	if list, _ := r.usable(); list == nil || len(r.differing) == 0 || !moved && !cutOff {
		return r.agreed
	}

	if both := entriesOf(r.agreed).with(entriesOf(r.own)).list(); both.Validate() == nil {
		return both
	}
	return r.own
}

// Overridden returns the agreed control address of a peer that this node has sought elsewhere for
// cutOffTime without finding a leader, and "" for all others. It does not block.
func (r *Reconciler) Overridden(name string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.away || r.lostAt.IsZero() || time.Since(r.lostAt) < cutOffTime || !slices.Contains(r.differing, name) {
		return ""
	}

	listed, err := r.agreed.Get(name)
	if err != nil {
		return ""
	}
	return listed.ControlEndpoint()
}

// LastAgreed returns the latest agreed list that this node knows, also from an earlier run, nil if there is none. It must not be changed.
func (r *Reconciler) LastAgreed() *peers.Peers {
	r.mu.Lock()
	defer r.mu.Unlock()
	return cmp.Or(r.agreed, r.base.Agreed)
}

// save replaces the base, and reports whether it has. It blocks for the disk.
func (r *Reconciler) save(base Base) bool {
	r.mu.Lock()
	base.Restored, base.Seeds = r.base.Restored, r.base.Seeds
	if len(r.seeds) > 0 && !r.away { // with the former seeds, the next start is away too
		base.Seeds = r.seeds
	}
	r.mu.Unlock()

	if r.dir != "" {
		if err := base.Save(r.fs, r.dir); err != nil {
			r.log.Debug("cannot save the peers list", "dir", r.dir, "error", err)
			return false
		}
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.base = base
	return true
}

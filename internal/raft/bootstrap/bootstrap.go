package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/wakeup"
)

var (
	// ErrNotMember: a cluster exists, and its peers list does not have this node. Config.Admit returns it too.
	ErrNotMember = errors.New("this node is not a member of cluster")
	// ErrOldRelease: a peer runs a release that this one cannot ask, and may belong to a cluster. Config.Ask wraps it.
	ErrOldRelease = errors.New("it may belong to a cluster")
	// ErrConflict: the listed peers belong to different clusters, or have promised to form different ones.
	ErrConflict = errors.New("the listed peers belong to different clusters: correct the peers list, " +
		"or stop the nodes whose state is not needed and remove their state directories")
	// ErrContradiction: a cluster expects this node, and this node's peers list describes other nodes.
	ErrContradiction = errors.New("a cluster expects this node, but this node's peers list describes other nodes")
)

// Config describes this node. Name, Peers, Ask and Admit are required.
type Config struct {
	// Name is one of Peers.
	Name  string
	Peers []Peer
	// Override names the voters that must be present if an operator forms the cluster without the other
	// voters. It must name at least a majority, and be the same on all named voters. The package
	// documentation describes the risk.
	Override []string
	// Join means that a cluster exists, and NoBootstrap that one may exist. With either, this node
	// forms no cluster.
	Join, NoBootstrap bool
	// NeverAlone forbids forming a cluster while Peers has no other node.
	NeverAlone bool
	// Joined is the ID of the cluster that has accepted this node's request to join, "" if none has.
	Joined string
	// Listen is how long after New this node refuses to help form a cluster, so that the members of an
	// existing cluster have time to dial it.
	Listen time.Duration
	// Late extends Listen. It may be nil.
	Late *late.Meter
	// View returns this node's view. It must not block. If View is nil, the node keeps no History.
	View func() View
	// Contacts returns the Named and Known nodes that may be members, the Named ones first, and the
	// nodes at the addresses to join that belong to no cluster. It is called in each round, and may
	// block until ctx ends. Nil means none.
	Contacts func(ctx context.Context) (members []Contact, empty []Entry)
	// Enlist is called when the cluster's peers list does not have this node. It may ask the member via
	// to add the node. It returns whether it asked, and the error if that failed. With nil, the node
	// never asks.
	Enlist func(ctx context.Context, via Contact) (asked bool, err error)
	// Now is the wall clock; nil means time.Now.
	Now func() time.Time
	// Store keeps the identity. Nil means memory, which only a cluster of one may use.
	Store *Store
	// Ask sends a request to the named peer at its listed address, which answers it with Answer. It
	// returns when ctx ends.
	Ask func(ctx context.Context, name string, request []byte) (response []byte, err error)
	// AskContact is Ask for a node at a given address. It is required with Contacts, or if Hear is
	// used.
	AskContact func(ctx context.Context, to Contact, request []byte) (response []byte, err error)
	// Admit makes a node with this state directory a member, in the replicated state, and returns its Raft ID: the same
	// one each time for the same directory, and a new one for a new directory (S3). It fails with ErrNotMember if the
	// cluster's peers list does not have the name. Only members call it.
	Admit func(ctx context.Context, name string, pid uint32, directory string) (raftID uint64, err error)
	// Log may be nil.
	Log *slog.Logger
}

// Bootstrapper takes part in the bootstrap of a cluster, and afterwards answers nodes that join late. Its
// methods are safe for concurrent use.
type Bootstrapper struct {
	cfg Config
	log *slog.Logger

	// writing is a mutex, held while the identity is chosen and saved. It contains a token while
	// unlocked.
	writing chan struct{}
	// news contains a token if something has changed that makes another round worthwhile.
	news chan struct{}

	mu      sync.Mutex // guards the fields below
	plan    plan
	id      Identity
	err     error             // the disk failed: final, unless Forget is called
	diskErr error             // temporary: why the identity could not be saved, such as a full disk
	reports map[string]report // the latest report of each listed peer
	rounds  int
	state   State             // after the latest decision
	logged  string            // the state that was logged last
	logTime time.Time         // when it was logged
	foreign map[string]string // cluster IDs of the listed peers that belong to other clusters

	evidence evidence
	joining  string            // the ID of the cluster that this node has last decided to join
	voter    soleVoter         // in the latest round
	rivals   map[string]string // see rivalry; never changed in place

	callerLists map[string]callerList // by name
}

// New loads the identity of this node, or creates one. It blocks on disk I/O. It fails if the peers
// list or the override is invalid, and if the disk fails. If the state directory is damaged, the node
// can only return to an existing cluster, as after Forget with a *DamageError.
func New(cfg Config) (*Bootstrapper, error) {
	b := &Bootstrapper{
		cfg: cfg, log: cmp.Or(cfg.Log, slog.New(slog.DiscardHandler)), plan: newPlan(cfg.Peers, cfg.Override),
		writing: make(chan struct{}, 1), news: make(chan struct{}, 1),
		reports: make(map[string]report), foreign: make(map[string]string), callerLists: make(map[string]callerList),
	}
	b.evidence = evidence{late: cfg.Late, listen: cfg.Listen, listenUntil: time.Now().Add(cfg.Listen)}
	if b.cfg.Now == nil {
		b.cfg.Now = time.Now
	}
	b.writing <- struct{}{}
	if err := b.check(b.plan); err != nil {
		return nil, err
	}
	return b, b.load()
}

func (b *Bootstrapper) check(p plan) error {
	if b.cfg.Store == nil && len(p.Peers) > 1 {
		return errors.New("bootstrap: a node without a state directory can only form a cluster of one")
	}
	return p.check(b.cfg.Name)
}

func (b *Bootstrapper) load() error {
	id, found, err := b.cfg.Store.Load()
	if damage, ok := errors.AsType[*DamageError](err); ok {
		b.id = Identity{}.forget(b.cfg.Name, damage)
		return nil
	}
	switch {
	case err != nil:
		return err
	case found && (id.Name == b.cfg.Name || id.isMember()): // a member keeps the name in its record
		b.id = id
		return nil
	case found && id.Promise != nil:
		return fmt.Errorf("bootstrap: the state directory belongs to %s, which has promised to form a cluster, and this node is called %s: "+
			"use the name %s until the cluster exists, or remove the state directories of all nodes, which contain nothing else", id.Name, b.cfg.Name, id.Name)
	}
	b.id = Identity{Name: b.cfg.Name, Directory: newID(), Seen: id.Seen} // another name: the directory may be a copy
	return b.cfg.Store.Save(b.id)
}

const (
	// minPause and maxPause bound the time between two rounds. A node whose state changes sends
	// requests, which start rounds on the other nodes. So the pause matters only if messages are lost.
	minPause = 250 * time.Millisecond
	maxPause = time.Second
	// notMemberPause is maxPause for nodes that the cluster's peers list does not have.
	notMemberPause = 3 * time.Second
	// minGap is the minimum time between two rounds when a signal on news ends the pause.
	minGap = 20 * time.Millisecond
)

// Run forms the cluster together with the other voters, or joins it, and returns the identity of the member, which
// is on disk. It returns at once for a node that is a member already. Otherwise it blocks until ctx ends; State
// reports what it waits for. It must be called once, and again after each Forget.
//
// It returns an error if the disk has failed, and the cause of ctx if ctx ends.
func (b *Bootstrapper) Run(ctx context.Context) (Identity, error) {
	if left := time.Until(b.snapshot().evidence.listenUntil); left > 0 {
		defer b.cfg.Late.AfterFunc(left, late.Handshake, b.wake)()
	}

	var r round
	for pause := minPause; ; {
		b.mu.Lock()
		id, err := b.id, b.err
		b.mu.Unlock()
		if err != nil || id.isMember() {
			return id, err
		}
		if ctx.Err() != nil {
			return id, context.Cause(ctx)
		}
		r = b.newRound(ctx, r)
		if ctx.Err() != nil {
			continue
		}
		r.callerLists = b.keptCallerLists()
		d := b.conclude(ctx, &r)
		if b.act(ctx, r, &d) {
			pause = minPause
			continue
		}
		b.setState(d.state)
		longest := maxPause
		if errors.Is(d.state.Err, ErrNotMember) {
			longest = notMemberPause
		}
		if b.sleep(ctx, pause) {
			pause = minPause
		} else {
			pause = min(pause*3/2, longest)
		}
	}
}

// Forget is called when a member has stopped because it can no longer use its state; cause says why.
// The next Run asks a member to admit this node with a new state directory, and so as a new member
// (S3). The old state is set aside only after that admission, which proves that no majority needs it.
// Forget blocks on disk I/O, until ctx ends at the latest.
func (b *Bootstrapper) Forget(ctx context.Context, cause error) {
	select {
	case <-b.writing:
		defer func() { b.writing <- struct{}{} }()
	case <-ctx.Done():
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.id, b.err, b.state = b.id.forget(b.cfg.Name, cause), nil, State{}
}

// Renamed reports whether this node is a member and had another name when it last ran. Its state
// directory may then be a copy of a running node's directory. Before this node starts, make sure that
// no other node runs as the same member (S3), and call Confirm.
func (b *Bootstrapper) Renamed() bool {
	id := b.Identity()
	return id.isMember() && b.cfg.Name != cmp.Or(id.Called, id.Name)
}

// Confirm saves the present name of this node. It blocks on disk I/O.
func (b *Bootstrapper) Confirm(ctx context.Context) error {
	_, err := b.update(ctx, func(id Identity, _ plan) (Identity, bool) {
		id.Called = b.cfg.Name
		return id, true
	})
	return err
}

// Identity returns the present identity of this node.
func (b *Bootstrapper) Identity() Identity {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.id
}

// ClusterID returns the ID of the cluster that this node belongs to, has belonged to, or has
// decided to form or join. It is "" while the node is undecided. It does not block.
func (b *Bootstrapper) ClusterID() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	if rec := cmp.Or(b.id.Record, b.id.Promise); rec != nil {
		return rec.ClusterID
	}
	return cmp.Or(b.id.formerCluster, b.joining, b.cfg.Joined)
}

// SetPeers replaces the peers list. If the new one is invalid for this node it returns an error and keeps the old one.
func (b *Bootstrapper) SetPeers(list []Peer) error {
	p := newPlan(list, b.cfg.Override)
	if err := b.check(p); err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.plan = p
	maps.DeleteFunc(b.reports, func(name string, _ report) bool { return !p.lists(name) })
	maps.DeleteFunc(b.foreign, func(name, _ string) bool { return !p.lists(name) })
	wakeup.Signal(b.news)
	return nil
}

// update calls decide with the present identity and saves the one that it returns. It returns false and does
// nothing if decide returns false.
func (b *Bootstrapper) update(ctx context.Context, decide func(Identity, plan) (Identity, bool)) (bool, error) {
	select {
	case <-b.writing:
		defer func() { b.writing <- struct{}{} }()
	case <-ctx.Done():
		return false, context.Cause(ctx)
	}
	b.mu.Lock()
	id, p, err := b.id, b.plan, b.err
	b.mu.Unlock()
	if err != nil {
		return false, err
	}
	next, ok := decide(id, p)
	if !ok {
		return false, nil
	}
	err = b.save(id, next)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.diskErr = nil
	switch {
	case err == nil:
		b.id = next
	case disk.IsTemporary(err):
		b.diskErr = err // no other node knows next, so it has no effect, whether it is on disk or not
		return false, err
	default: // the disk may hold either identity
		b.err = fmt.Errorf("bootstrap: the state directory failed: %w", err)
		if id.lost != nil {
			b.err = withLoss(id.lost, b.err)
		}
	}
	wakeup.Signal(b.news)
	return err == nil, b.err
}

// save replaces the identity on disk. If the node has lost its state, save first sets the old state
// aside.
func (b *Bootstrapper) save(old, next Identity) error {
	if old.lost == nil {
		return b.cfg.Store.Save(next)
	}
	mark, err := b.cfg.Store.SetAside()
	if err == nil {
		err = b.cfg.Store.Save(next)
	}
	if err != nil {
		return err
	}
	b.log.Error("this node cannot use its state any more and has returned as a new member", "reason", old.lost,
		"old_state", filepath.Join(b.cfg.Store.dir, "*"+mark), "raft_id", next.RaftID)
	if err := b.cfg.Store.removeOldStates(); err != nil {
		b.log.Warn("cannot remove old state", "dir", b.cfg.Store.dir, "error", err)
	}
	return nil
}

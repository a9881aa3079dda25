package kith

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/endpoint"
	"github.com/kith-go/kith/internal/node/gossip"
	"github.com/kith-go/kith/internal/node/host"
	"github.com/kith-go/kith/internal/node/messaging"
	"github.com/kith-go/kith/internal/node/peerlist"
	"github.com/kith-go/kith/internal/node/timeline"
	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/raftnode"
	"github.com/kith-go/kith/internal/raft/remote"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/zmtp"
)

// Version is the version of this library.
const Version = "0.3.0"

// Node is this process's part of the cluster. Use [Start] to create one. Its methods are safe for
// concurrent use, and only those that take a context block.
type Node struct {
	cfg Config
	log *slog.Logger

	// Set by Start, in this order, and not changed afterwards.
	gossip   *membership.Gossip
	source   peerlist.Source
	joined   bool // the list came from a member, not from source
	list     *peerlist.List
	edits    *peerlist.Reconciler
	endpoint *endpoint.Endpoint
	dir      string    // "" for a node that keeps its state in memory
	dirLock  io.Closer // nil without dir
	raft     *raftnode.Node
	link     *link.Link
	messages *messaging.Messenger
	kv       *kv.Store
	queues   *queue.Manager // of locks and groups
	timeline *timeline.Log
	started  chan struct{} // closed when all of these are set

	ctx     context.Context // ends when the node has ended; the cause is the reason
	cancel  context.CancelCauseFunc
	running context.Context // ends when the node begins to close
	stop    context.CancelFunc
	wg      sync.WaitGroup // goroutines of the node; they end with running

	applying  sync.Mutex // serialises new peers lists and addresses
	closeOnce sync.Once
	closeErr  error
}

// Start starts a node: it reads the peers list, opens the control port and the message port, and
// contacts the other peers. Without a peers file, and with nothing in cfg that asks for a cluster,
// the node is standalone: a cluster of one, on loopback. With Config.Join, it first waits until a
// member has added it to the cluster's list, ten seconds at most.
//
// Start returns when it has reached one other peer or knows that none answers, after three seconds
// at most. Missing peers are not an error: the node looks for them as long as it runs. Keys, locks
// and groups work once all voters have started for the first time, and a majority of them later on;
// calls wait for that, as [Node.Ready] does. A cluster of one is ready when Start returns. At its first
// start with a peers list and a state directory that takes two seconds, in which it listens for a
// cluster that it may have belonged to.
//
// ctx bounds Start only. The node runs until [Node.Close] or [Node.Leave], or until another node
// turns out to have its name first; see [Node.Context].
//
// Errors: [ErrNoPeers], [ErrNoMatchingPeer], [ErrNoKey], [ErrNameTaken], [ErrKeyMalformed],
// [ErrKeyExposed], a *peers.InvalidError with all faults of the list, errors of files and sockets,
// or the cause of ctx. After an error nothing keeps running.
func Start(ctx context.Context, cfg Config) (*Node, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	n := &Node{cfg: cfg, log: cfg.Logger, list: peerlist.New(), started: make(chan struct{})}
	n.ctx, n.cancel = context.WithCancelCause(context.Background())
	n.running, n.stop = context.WithCancel(n.ctx)
	if err := n.start(ctx); err != nil {
		n.end(err)
		return nil, err
	}
	return n, nil
}

func (n *Node) start(ctx context.Context) error {
	host := host.Of(n.cfg.Network)
	self := endpoint.Config{
		Name: n.cfg.Name, PID: n.cfg.PID, Cluster: n.cfg.Cluster, Dir: n.cfg.Dir, Key: n.cfg.Key, Insecure: n.cfg.Insecure,
		Durable: n.cfg.Join != "" || n.cfg.NoBootstrap, Feature: state.Feature, Network: n.cfg.Network, Host: host, Log: n.log,
	}
	own, err := n.openList(ctx, host, &self)
	if err != nil {
		return err
	}
	list := n.startList(own, &self)
	self.Standalone = n.source.Standalone
	if n.endpoint, err = endpoint.Find(ctx, self, list, n.source.Path); err != nil {
		return err
	}
	if n.dir, n.dirLock, err = n.endpoint.OpenStateDir(list); err != nil {
		return err
	}
	n.timeline = timeline.New(n.Name(), host.Now)
	n.timeline.Add(TimelineEvent{Kind: timeline.Node, Text: "it has started, version " + Version})
	n.list.Set(list, "")
	if n.gossip, err = membership.New(membership.Config{Timing: n.cfg.Timing, Log: n.log}); err != nil {
		return fmt.Errorf("kith: %w", err)
	}
	if n.raft, err = raftnode.New(n.ctx, n.raftConfig(host)); err != nil {
		return err
	}
	if n.edits, err = peerlist.NewReconciler(n.raft, host.FS, n.dir, n.log, n.apply); err != nil {
		return err
	}
	n.kv = kv.NewStore(n.raft)
	n.queues = queue.New(n.raft, n.Name())
	if err := n.listen(ctx, host); err != nil {
		return err
	}
	if n.source.Standalone {
		list.Peers[0] = n.Self() // with the ports that the system has chosen
		n.list.Set(list, "")
	}
	if err := n.startGossip(ctx, list); err != nil {
		return err
	}
	if err := n.firstEdit(own); err != nil {
		return err
	}
	close(n.started)
	n.raft.Start()
	n.wg.Go(func() { n.edits.Run(n.running) })
	n.wg.Go(func() { n.source.Follow(n.running, n.list, n.log, n.edits.Edit) })
	n.wg.Go(n.watchGossip)
	n.wg.Go(n.awaitConflict)
	if n.cfg.ForgetAfter > 0 {
		n.wg.Go(func() { n.raft.ForgetPeers(n.running, n.cfg.ForgetAfter, n.alive) })
	}
	if len(list.Peers) == 1 {
		n.awaitSingle(ctx)
	}
	return nil
}

func (n *Node) raftConfig(host host.Host) raftnode.Config {
	list, members := n.list, n.gossip
	cfg := raftnode.Config{
		Name:             n.Name(),
		PID:              n.endpoint.Self.PID,
		Incarnation:      uint64(n.endpoint.ID),
		Self:             n.Self(),
		Peers:            list.Get,
		Locate:           func(name string) (string, error) { return gossip.Locate(list.Get(), members.Members(), name) },
		Contacts:         n.contacts,
		JoinAddrs:        n.cfg.joinAddrs(),
		BootstrapVoters:  n.cfg.BootstrapVoters,
		Join:             n.joined,
		NoBootstrap:      n.cfg.NoBootstrap,
		Unknown:          n.source.Standalone || host.Pristine,
		FS:               host.FS,
		Dir:              n.dir,
		Clock:            host.Clock,
		Now:              host.Now,
		Log:              n.log,
		Timeline:         n.timeline,
		SessionTTL:       n.cfg.SessionTTL,
		SessionGrace:     sessionGrace,
		NoCrashDetection: n.cfg.NoCrashDetection,
		ReplaceAfter:     n.cfg.ReplaceAfter,
		SnapshotBytes:    host.SnapshotBytes,
	}
	if host.Simulated {
		cfg.SegmentBytes = 256 << 10
	}
	return cfg
}

// listen opens the control port and the message port.
func (n *Node) listen(ctx context.Context, host host.Host) error {
	e, members, raft := n.endpoint, n.gossip, n.raft
	var err error
	n.link, err = link.Listen(ctx, link.Config{
		Network: n.cfg.Network, Bind: e.Bind, Advertise: e.Advertise,
		Cluster: e.Cluster, Name: e.Self.Name, Incarnation: uint64(e.ID), Feature: state.Feature, Key: e.Key,
		Heard: raft.Heard,
		Admit: func(ctx context.Context, h link.Hello) *link.Refusal {
			if refusal := raft.Refuse(h); refusal != nil {
				return refusal
			}
			return gossip.Admit(ctx, members, h)
		},
		OnPacket: members.HandlePacket,
		OnStream: func(conn net.Conn, h link.Hello) {
			raft.Met(h.Identity)
			if h.Purpose == link.Gossip {
				members.HandleStream(conn)
			} else {
				raft.HandleConn(conn, h)
			}
		},
		Log: n.log,
	})
	if errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("kith: %s cannot listen: %w; this node, or another program, already listens there (see: ss -lntup)", e.Self.Name, err)
	}
	if err != nil {
		return fmt.Errorf("kith: %s cannot listen: %w", e.Self.Name, err)
	}
	n.raft.Attach(n.link)
	m := n.cfg.Messages
	engine := host.Engine
	if m.Engine != nil {
		engine = func(cfg zmtp.Config) (transport.Engine, error) { return m.Engine(cfg), nil }
	}
	n.messages, err = messaging.Start(transport.Config{
		Limits: m.Limits, Handlers: m.Handlers, Callers: m.Callers, Leader: n.leaderOf, Version: Version, Log: n.log,
		Builtin: map[string]transport.Handler{transport.SubjectTimeline: n.handleTimeline, transport.SubjectCheckup: n.handleCheckup},
	}, e, engine, m.Clients, m.Off)
	if err != nil {
		return err
	}
	if e.Self.Control() == 0 { // standalone: the system has chosen the ports
		e.Self.ControlPort = n.link.Addr().Port()
	}
	if e.Self.Port == 0 {
		e.Self.Port = n.messages.Port()
	}
	n.log.Info("listening", "name", e.Self.Name, "addr", n.link.Addr(), "cluster", e.Cluster,
		"encrypted", !e.Key.IsZero(), "incarnation", e.ID)
	return nil
}

// startGossip contacts the other peers.
func (n *Node) startGossip(ctx context.Context, list *peers.Peers) error {
	e := n.endpoint
	self := membership.Self{
		Cluster: e.Cluster, Name: e.Self.Name, PID: e.Self.PID,
		Incarnation: e.ID, Version: Version, Tags: n.cfg.Tags, MessagePort: n.messages.Port(),
	}
	if !e.Key.IsZero() {
		keys := e.Key.All()
		self.Key = keys[0].Gossip()
		for _, other := range keys[1:] {
			self.OtherKeys = append(self.OtherKeys, other.Gossip())
		}
	}
	n.gossip.SetSeedPeers(gossip.SeedPeers(list, n.Name()))
	if err := n.gossip.Start(ctx, gossip.Transport{Link: n.link, Met: n.raft.Met}, self); err != nil {
		return fmt.Errorf("kith: %w", err)
	}
	return nil
}

// awaitSingle waits until a cluster of one is ready. If its disk prevents that, Status has the reason.
func (n *Node) awaitSingle(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if err := n.Ready(ctx); err != nil {
		n.log.Warn("started, but not ready", "error", err)
	}
}

// awaitConflict ends the node if another one had its name first.
func (n *Node) awaitConflict() {
	select {
	case <-n.running.Done():
	case err := <-n.gossip.Fatal():
		n.log.Error("this node must stop", "error", err)
		go n.end(fmt.Errorf("kith: %w", err)) // end waits for this goroutine, and Close for end
	}
}

// watchGossip acts on what gossip reports: addresses for messages, peers that are back, and peers that are missing.
func (n *Node) watchGossip() {
	missing := ""
	for view := range n.gossip.Watch(n.running) {
		if n.running.Err() != nil {
			return
		}
		n.applying.Lock()
		n.messages.SetPeers(n.list.Get(), view.Members)
		n.applying.Unlock()
		for _, c := range view.Changes {
			gossip.Record(n.timeline, c)
			if c.Member.Status == membership.StatusAlive && !c.Member.Local {
				n.raft.Reconnect(c.Member.Name)
			}
		}
		missing = n.logMissing(missing)
	}
}

// alive reports whether gossip sees the node with this name.
func (n *Node) alive(name string) bool {
	m, _ := membership.View{Members: n.Members()}.Find(name)
	return m.Status == membership.StatusAlive
}

// logMissing logs the names of missing peers if they have changed, and returns them.
func (n *Node) logMissing(before string) string {
	var names []string
	for _, m := range n.Status().Missing {
		names = append(names, m.Name)
	}
	now := fmt.Sprint(names)
	switch {
	case now == before || before == "" && len(names) == 0:
	case len(names) > 0:
		n.log.Info("waiting for peers", "missing", names)
	default:
		n.log.Info("all peers are alive")
	}
	return now
}

// Close ends the node at once. Other nodes see it as failed: use [Node.Leave] for an orderly end.
// Close waits for everything that the node has started, including message handlers, so handlers
// must not call it. A second Close returns the result of the first.
func (n *Node) Close() error { return n.end(ErrClosed) }

// Leave finishes the work in progress, leaves the cluster and closes the node. Requests from other
// nodes fail from now on with transport.ErrUnreachable and the outcome [NotDone], so that callers ask
// another node; running handlers have two seconds to finish. Then the node's session ends, which
// passes its locks on, and another voter takes over leadership if this node has it. A learner takes
// over its vote; without one, five voters become three, and three stay as they are. At last this
// node's own calls finish; new ones fail with [ErrClosed]. Other nodes see this one as left, not
// failed. It stays in the peers list and can start again; see also [Node.Retire].
//
// Leave takes one or two seconds, and up to fifteen if handlers are busy, a learner is catching up,
// or there is no quorum. If ctx ends first, the node is closed three seconds later at most, and
// Leave returns the cause of ctx. Handlers must not call it.
func (n *Node) Leave(ctx context.Context) error {
	n.drainMessages(ctx)
	n.raft.Leave(ctx)
	return n.leaveGossip(ctx)
}

// Retire is [Node.Leave] for a node that will not return: it also removes the node from the peers
// list of the whole cluster. If that leaves two peers, they have one voter. A retired node that is
// started again fails its calls with [ErrRemoved], unless Config.Join adds it again.
//
// Retire blocks up to five seconds longer than Leave, and closes the node in any case. Beside the
// errors of Leave, it returns why the entry was not removed: the errors of [Node.EditPeers], such as
// [ErrNoQuorum], or that the node is the last peer.
func (n *Node) Retire(ctx context.Context) error {
	n.drainMessages(ctx)
	err := n.raft.Retire(ctx)
	return errors.Join(err, n.leaveGossip(ctx))
}

func (n *Node) drainMessages(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	n.messages.Drain(ctx)
}

// leaveGossip announces that this node has left, and closes it.
func (n *Node) leaveGossip(ctx context.Context) error {
	n.stop()
	n.raft.Close()
	err := n.gossip.Leave(ctx)
	return errors.Join(translateClosed(err), n.end(ErrClosed))
}

// end stops everything in the reverse order of its start.
func (n *Node) end(cause error) error {
	n.closeOnce.Do(func() {
		n.stop()
		var errs []error
		if n.messages != nil {
			errs = append(errs, n.messages.Close())
		}
		if n.raft != nil {
			n.raft.Close()
		}
		n.wg.Wait()
		if n.gossip != nil {
			n.gossip.Close()
		}
		if n.link != nil {
			errs = append(errs, n.link.Close()) // last: a closed port tells the others that this process is dead (S12)
		}
		if n.dirLock != nil {
			errs = append(errs, n.dirLock.Close())
		}
		n.list.Close(ErrClosed)
		n.cancel(cause)
		if n.queues != nil {
			n.queues.Close()
		}
		n.closeErr = errors.Join(errs...)
	})
	return n.closeErr
}

// Context returns a context that ends when the node has ended. Its cause is [ErrClosed] after Close or
// Leave, and [ErrNameTaken] if another node had the name first.
func (n *Node) Context() context.Context { return n.ctx }

// Name returns this node's name.
func (n *Node) Name() string { return n.endpoint.Self.Name }

// Self returns a copy of this node's entry in the peers list, as it was when the node started. Changes take
// effect when it restarts; [Node.Status] reports them.
func (n *Node) Self() *peers.Peer { return n.endpoint.Self.Clone() }

// Members returns the nodes that gossip knows, including this one, sorted by PID and name. The caller owns the slice.
func (n *Node) Members() []membership.Member { return n.gossip.Members() }

// WatchMembers streams what gossip knows: first the current members, without changes, then a view after each
// change. Slow readers get several changes in one view; View.Skipped counts changes that were dropped. The
// stream ends when ctx ends, or with [ErrClosed] when the node has ended.
func (n *Node) WatchMembers(ctx context.Context) iter.Seq2[membership.View, error] {
	return func(yield func(membership.View, error) bool) {
		for view, err := range n.gossip.Watch(ctx) {
			if !yield(view, translateClosed(err)) {
				return
			}
		}
	}
}

func translateClosed(err error) error {
	if errors.Is(err, membership.ErrClosed) {
		return ErrClosed
	}
	return err
}

// Sys returns the replicated state for other packages of this module, such as httpapi. It is not part of
// the stable API.
func (n *Node) Sys() remote.Replica { return n.raft }

// KV returns the cluster's keys. Its calls wait for the cluster as [Node.Ready] does.
func (n *Node) KV() *kv.Store { return n.kv }

// Event returns the event with this name, which all nodes can fire and wait for.
func (n *Node) Event(name string) *kv.Event { return n.kv.Event(name) }

// Lock returns the lock with this name or, with [lock.Limit], a semaphore. It is shared by the whole cluster.
// Each Acquire competes separately, also within this node. Its calls wait for the cluster as [Node.Ready] does.
func (n *Node) Lock(name string, options ...lock.Option) *lock.Lock {
	return lock.NewLock(n.queues, name, options...)
}

// Group returns the ordered group with this name, whose first member is the leader. It is shared by the whole
// cluster. Its calls wait for the cluster as [Node.Ready] does.
func (n *Node) Group(name string, options ...group.Option) *group.Group {
	return group.NewGroup(n.queues, n.endpoint.Self.PID, name, options...)
}

// Ready blocks until the cluster exists, has a leader, and this node has applied all writes that
// were acknowledged before the call. A node that is due a vote also waits until it has it. So when
// Ready returns nil on a node that has just started, the next node may be stopped.
//
// Errors: [ErrStateLost] and [ErrRemoved] at once; when ctx ends first, [ErrNotMember], or
// [ErrNoQuorum] with the names of the missing peers, or the cause of ctx; and [ErrClosed].
func (n *Node) Ready(ctx context.Context) error {
	return outcome.With("wait for the cluster", "", n.raft.Ready(ctx), NotDone)
}

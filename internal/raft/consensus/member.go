package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/consensus/crash"
	"github.com/kith-go/kith/internal/raft/consensus/election"
	"github.com/kith-go/kith/internal/raft/consensus/handover"
	"github.com/kith-go/kith/internal/raft/consensus/links"
	"github.com/kith-go/kith/internal/raft/consensus/store"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

const (
	maxAppendBytes      = 1 << 20  // of entries in one MsgApp
	maxUncommittedBytes = 64 << 20 // of entries that are proposed and not committed
	maxInflightAppends  = 256      // to one follower, not acknowledged
)

// member is a replica that takes part in Raft, as a voter or a learner. Only the Raft loop uses its
// fields, except for those in the first group.
type member struct {
	*core
	*roster
	store *store.Store
	// unwritten is the next batch for the disk, until a worker takes it. writeDue wakes a worker
	// for it.
	unwritten atomic.Pointer[store.Batch]
	writeDue  chan struct{}
	// snapshotProblem says which shortage, such as of disk space, keeps this node from writing
	// snapshots.
	snapshotProblem store.Problem

	limits       messageLimits
	transfers    transfers
	manyLearners atomic.Bool // the leader paces some learners

	node *raft.RawNode
	// leader exists from this node's election until it loses that leadership.
	leader *leader
	// proposeNext wakes the loop when the leader's queued batches or held commits have waited long enough.
	proposeNext *time.Timer
	// committedAtStart and termAtStart are the commit index and the term that were on disk.
	committedAtStart, termAtStart uint64
	// hasReplayed is set when the log has been applied up to committedAtStart.
	hasReplayed bool

	halting   bool // see failAfter
	postponed bool // applying was postponed so that a disk write could go first
	// These wait for the disk; see disk.go.
	unapplied  []*pb.Message // raft's requests to apply entries
	timeoutNow *pb.Message   // a transfer of leadership to this node, which waits until those are applied
	results    []results
	withheld   map[uint64]*pb.Message // appends that announce a commit, by receiver

	snapshots snapshots
	sizes     logSizes

	timer       election.Timer
	campaign    election.Campaign
	campaignDue *time.Timer // nil unless this node is about to campaign
	echo        echo
	// lastingTTL is shortestTTL, but rises only after the holders have had time to renew with the
	// new TTL.
	lastingTTL time.Duration
	ttlFloor   timeouts.Floor

	detector   crash.Detector
	links      *links.Monitor
	moves      handover.Budget
	slowFloor  timeouts.Floor
	settling   settling
	lostClaims lostClaims
	history    history
	served     servedObservers
	// memberList is the list of members in the last Status, nil if it is outdated.
	memberList []MemberStatus
	// undetectable is Status.UndetectableCrashes. It is replaced, never modified once it is published.
	undetectable map[string]string
}

// Start opens the state of the replica and takes part in Raft. It blocks while it reads the state.
// It returns outcome.ErrStateLost for damaged or lost state, and a *HaltError for intact state that
// must not be used. Other errors come from the disk.
func Start(cfg Config) (*Replica, error) {
	if cfg.SnapshotBytes == 0 {
		cfg.SnapshotBytes, cfg.TrailBytes = 64<<20, 16<<20
	}
	m := newMember(newCore(cfg))
	if err := m.open(); err != nil {
		return nil, err
	}

	m.now = m.clock()
	m.timer = election.NewTimer(cmp.Or(cfg.ElectionTimeout, timeouts.Election), m.now)
	m.transfers = newTransfers(m)
	m.served = newServedObservers(m)
	m.lastApplied.Store(m.applied)
	m.links = links.NewMonitor(m.id, linkHost{m}, m.late, m.log, m.now)
	m.rememberPeers()
	m.attachReadClock()
	m.agreedTime = agreedClock{base: m.machine.Time(), at: m.clock(), heard: m.machine.Time()}
	if err := m.startRaft(); err != nil {
		return nil, errors.Join(err, m.store.Close())
	}

	m.cfg.Notifier.OnNewName(m.subscribed)
	m.limits.update(m.term, raft.None, m.store.LastIndex(), raft.Ready{})
	m.updateCluster()
	m.updateObservers()
	m.stateChanged(true)
	m.publish()

	m.proposeNext = time.NewTimer(maxEntryDelay)
	m.startLoop()
	return &Replica{core: m.core, role: m}, nil
}

func newMember(c *core) *member {
	m := &member{core: c, roster: newRoster(&c.facts), writeDue: make(chan struct{}, 1), withheld: make(map[uint64]*pb.Message)}
	m.detector = crash.NewDetector(crashHost{m}, c.cfg.RefusalMeansCrash)
	m.settling = settling{facts: &c.facts, roster: m.roster, incarnation: c.cfg.Incarnation}
	c.driver = m
	return m
}

// open restores the state machine and the log.
func (m *member) open() error {
	err := store.CheckUsable(m.storeConfig())
	if diverged, ok := errors.AsType[*store.DivergedError](err); ok {
		return m.diverged(diverged.What)
	}
	if err == nil {
		m.store, err = m.openStore()
	}
	if err != nil {
		return haltIfNewer(err)
	}

	base := m.store.FirstIndex() - 1
	m.sizes = newLogSizes(base)
	for _, e := range m.store.Entries(base, m.applied) {
		m.sizes.add(store.Size(e))
	}

	m.committedAtStart, m.termAtStart = m.store.Hard().Commit, m.store.Hard().Term
	m.snapshots = snapshots{logBytes: store.Size(m.store.Entries(base, m.store.LastIndex())...)}
	if !m.store.InMemory() {
		m.snapshots.notBefore = 2 * retryTicks // elections and calls are more urgent
		if meta, any := m.store.Snapshots().Latest(); any {
			m.snapshots.setNewest(meta.Index, meta.Term, m.conf)
		}
	}
	return nil
}

func (c *core) storeConfig() store.Config {
	return store.Config{
		Cluster:      c.cfg.Cluster,
		Self:         c.id,
		FS:           c.cfg.FS,
		Dir:          c.cfg.Dir,
		SegmentBytes: c.cfg.SegmentBytes,
		Log:          c.log,
		Timeline:     c.cfg.Timeline,
	}
}

// openStore opens the store, and takes the state of its newest snapshot.
func (c *core) openStore() (*store.Store, error) {
	s, machine, err := store.Open(c.ctx, c.storeConfig())
	if err == nil {
		c.machine, c.conf, c.applied = machine, confState(machine.Cluster()), machine.Index()
	}
	return s, err
}

func (m *member) startRaft() (err error) {
	defer func() { // raft panics if the state is impossible
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", outcome.ErrStateLost, p)
		}
	}()
	readOnly := raft.ReadOnlySafe // with leases, a paused leader can serve stale reads (S10)
	if mutation.Bug(mutation.LeaseRead) {
		readOnly = raft.ReadOnlyLeaseBased
	}

	m.node, err = raft.NewRawNode(&raft.Config{
		ID:                        m.id,
		ElectionTick:              m.timer.RaftTicks(),
		HeartbeatTick:             timeouts.HeartbeatTicks,
		Storage:                   raftStorage{m.store.Log(), m},
		AsyncStorageWrites:        true,
		Applied:                   m.applied,
		MaxSizePerMsg:             maxAppendBytes,
		MaxCommittedSizePerReady:  4 << 20,
		MaxUncommittedEntriesSize: maxUncommittedBytes, // the window of bytes in flight is reached before this limit
		MaxInflightMsgs:           maxInflightAppends,
		MaxInflightBytes:          64 << 20, // also limits what waits for the disk of a follower
		CheckQuorum:               true,
		PreVote:                   true,
		ReadOnlyOption:            readOnly,
		DisableProposalForwarding: true, // S7
		StepDownOnRemoval:         true,
		Logger:                    &raft.DefaultLogger{Logger: slog.NewLogLogger(m.log.Handler(), slog.LevelDebug)},
	})
	if err != nil {
		return fmt.Errorf("consensus: %w", err)
	}

	m.term = m.store.Hard().Term
	if voters := m.conf.GetVoters(); len(voters) == 1 && voters[0] == m.id {
		return m.node.Campaign() // no other node can lead
	}
	return nil
}

func (m *member) close() error {
	closePipes := func() {
		for _, p := range m.allPeers() {
			p.pipes.Load().close()
		}
	}

	closePipes()
	m.wg.Wait()
	closePipes() // the loop may have opened more in the meantime
	return m.store.Close()
}

// unregister does nothing: members are removed by the peers list.
func (m *member) unregister(context.Context) error { return nil }

func (m *member) diskProblem() string { return m.store.Shortage() }

// diskBusy implements driver.
func (m *member) diskBusy() time.Duration { return m.store.Busy() }

// ifLeading calls fn if this node leads. Requests that only a leader answers are dropped on other
// nodes: their senders repeat them.
func (m *member) ifLeading(fn func(*leader)) {
	if m.leader != nil {
		fn(m.leader)
	}
}

// isEstablishedLeader reports whether this node leads and has applied an entry of its own term.
func (m *member) isEstablishedLeader() bool { return m.leader != nil && m.leader.termCommitted }

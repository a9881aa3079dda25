package consensus

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/raft/consensus/election"
	"github.com/kith-go/kith/internal/raft/consensus/links"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// facts are what a replica knows about itself and the cluster. The core and its driver change them;
// the parts of a member only read them.
type facts struct {
	// These are from Config.
	id               uint64
	clock            func() time.Duration
	late             *late.Meter
	zoneOf           func(name string) (string, bool)
	noCrashDetection bool

	// The Raft loop publishes these for other goroutines.
	status      atomic.Pointer[Status]
	cluster     atomic.Pointer[statepb.Cluster]
	lastApplied atomic.Uint64           // a copy of applied
	delays      published[links.Report] // with a member's Delays and Sync
	queued      atomic.Bool             // this node leads, and entries wait long for their commit

	// now is the clock at the beginning of a member's pass, and the time of its decisions. A pass can be
	// long, so leases, the agreed time and delays of microseconds read the clock themselves.
	now time.Duration
	// hung is true if the node had the symptom condition.Hung at the beginning of the pass. A hung
	// member falls silent, so that no other node relies on it: it has no ticks, and does not
	// propose, read or answer heartbeats.
	hung bool

	// These belong to the Raft loop.
	tick        uint64 // in units of timeouts.Tick
	term        uint64
	lead        uint64 // the leader's Raft ID, raft.None if there is none
	applied     uint64
	conf        *pb.ConfState
	agreedTime  agreedClock
	syncs       syncs
	shortestTTL time.Duration  // of the nodes' own sessions
	machine     *state.Machine // other goroutines read it under core.mu

	slowSweepEnd time.Duration // see noteHistoryRead
}

// IsRemoved reports whether the member with this Raft ID was removed from the cluster, as far as
// this node knows.
func (f *facts) IsRemoved(id uint64) bool {
	cluster := f.cluster.Load()
	// A joint change still needs the votes of its outgoing members.
	return id < cluster.GetNextMember() && state.FindMember(cluster, id) == nil &&
		!slices.Contains(cluster.GetConfiguration().GetOutgoing(), id)
}

// name returns the present name of a member, "" for raft.None.
func (f *facts) name(id uint64) string { return state.FindMember(f.cluster.Load(), id).GetName() }

// votes reports whether a member is a voter, also in one half of a joint change.
func (f *facts) votes(id uint64) bool {
	return slices.Contains(f.conf.GetVoters(), id) || slices.Contains(f.conf.GetVotersOutgoing(), id)
}

func (f *facts) voters() []uint64 { return f.conf.GetVoters() }

func (f *facts) electorate() election.Voters {
	return election.Voters{Self: f.id, Incoming: f.conf.GetVoters(), Outgoing: f.conf.GetVotersOutgoing()}
}

func (f *facts) isLearner() bool { return f.learns(f.id) }

func (f *facts) learns(id uint64) bool {
	_, found := slices.BinarySearch(f.machine.Cluster().GetConfiguration().GetLearners(), id)
	return found
}

// Feature returns the feature level of the cluster, as far as this node knows.
func (f *facts) Feature() uint64 { return f.cluster.Load().GetFeature() }

// zone returns the zone of a node, and false if that is not known yet.
func (f *facts) zone(name string) (zone string, known bool) {
	if f.zoneOf == nil {
		return "", true
	}
	return f.zoneOf(name)
}

func (f *facts) needsPipes(id uint64) bool { return f.votes(f.id) || f.votes(id) || id == f.lead }

// published is a value that the Raft loop replaces on each tick, and other goroutines read. Unlike an
// atomic.Pointer it makes no garbage.
type published[T any] struct {
	mu    sync.Mutex
	value T
}

func (p *published[T]) store(value T) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.value = value
}

func (p *published[T]) load() T {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.value
}

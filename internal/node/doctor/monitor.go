// Package doctor gathers the facts that package health judges. A [Monitor] does that for a node that
// runs. [ExamineFiles] and [ExamineMachine] work without a node.
package doctor

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/api/duty"
	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/straggler"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/autobackup"
	"github.com/kith-go/kith/internal/node/health"
	"github.com/kith-go/kith/internal/node/host"
	"github.com/kith-go/kith/internal/node/messaging"
	"github.com/kith-go/kith/internal/node/raftnode"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/internal/node/setup/endpoint"
	"github.com/kith-go/kith/internal/node/setup/locate"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/shard"
)

// watchPause is the time between two rounds of [Monitor.Run].
const watchPause = 2 * time.Second

// Node has the parts of a node that state facts, and its settings.
type Node struct {
	Endpoint *endpoint.Endpoint
	Host     host.Host
	Late     *late.Meter
	Network  link.Network
	Link     *link.Link
	Gossip   *membership.Gossip
	Raft     *raftnode.Node
	Messages *messaging.Messenger
	Source   *peerlist.Source
	List     *peerlist.List
	Search   *locate.FileSearch
	// Locations say where the files of the node are.
	Locations []kithtype.Location
	Edits     *peerlist.Reconciler
	Shards    interface {
		TroubledSets() ([]shard.Status, error)
		RestlessKeys() []shard.RestlessKey
	}
	Backups    *autobackup.Scheduler
	Stragglers *straggler.Tracker
	Duties     *duty.Host

	Ended      func() error                          // returns nil until the node begins to close
	Awaited    func() (work []string, stopping bool) // returns what a stop waits for
	PeersLists func() (own, agreed, inForce *peers.Peers)
	Log, DNS   func() []string // return the problems of the log queue and of lookups

	Version, Dir                string
	ElectionTimeout, SessionTTL time.Duration
	LongestSessionTTL           time.Duration
	Observer                    bool
	NoBootstrap                 bool
	MayFormAlone                bool // as the only entry of its list
	NamesCluster                bool // the name of the cluster is not from the peers list
	MakesBackups                bool
}

// Monitor reports the health of one node. Set Node before you call a method; the other fields can be
// used at any time. It is safe for concurrent use.
type Monitor struct {
	Node

	// What the program adds to the health of the node.
	Problems, Warnings Sources
	Followed           Sources // notices about the values of keys
	Conditions         Conditions

	Greetings Greetings
	// LeftBehind, like Node, is set before the first call.
	LeftBehind locate.LeftBehind

	files       Guard[fileCheckup]
	disk        diskWatch
	syncs       syncWatch
	stuckWrites stuckWrites
	forwarding  forwardWatch
	vacancies   vacancyWatch
	load        loadWatch
	delay       delayWatch
	confirmed   atomic.Pointer[time.Time]    // when the node was last found ready; nil before
	confirming  atomic.Pointer[time.Time]    // when the read of keepConfirmed began; nil between reads
	jobs        atomic.Pointer[[]health.Job] // nil before the first reading
	queues      atomic.Pointer[[]kithtype.JobQueue]
}

// Run refreshes the facts that the monitor keeps between calls, until ctx ends.
func (m *Monitor) Run(ctx context.Context) {
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { m.watchJobs(ctx) })
	watching.Go(func() { m.watchQueues(ctx) })
	watching.Go(func() { m.keepConfirmed(ctx) })
	if m.Dir != "" && !m.Host.Simulated {
		watching.Go(func() { m.disk.run(ctx, func() (int64, bool) { return host.FreeSpace(m.Dir) }) })
	}

	for wakeup.Sleep(ctx, watchPause) {
		raft := m.Raft.Status()
		m.watchLoad(&raft)
		m.delay.update(time.Now(), m.Late.Delay(), uint64(raft.Syncs))
		m.watchSyncs(ctx, &raft, &watching)
		m.watchForwarding(ctx, raft.Leader != "", &watching)
		m.watchVacancies(ctx, raft.Leader != "", &watching)
		m.stuckWrites.update(&raft, func(name string) Port { return m.tryLeader(ctx, &raft, name) })
		m.Conditions.recheck(ctx)
	}
}

// tryLeader sends large packets to the leader. There is no result if either node is late.
func (m *Monitor) tryLeader(ctx context.Context, raft *kithtype.ConsensusStatus, name string) Port {
	result := m.prober(raft).TryLarge(ctx, name)
	if max(m.Late.Delay(), m.Late.Of(name)) >= health.HandshakeDelay {
		return Port{}
	}
	return result
}

// Status returns the part of a checkup that needs no probes. It does not block.
func (m *Monitor) Status() kithtype.Checkup {
	f := m.facts()
	f.DiskFree = m.disk.free()
	return judge(f)
}

// judge returns the checkup in f, with all fields that derive from the findings.
func judge(f *health.Node) kithtype.Checkup {
	c, found := f.Checkup, health.Diagnose(health.Facts{Node: f})
	c.Status.Findings, c.Status.Notices = health.SplitNotices(found.List())
	c.Status.Problems = found.Problems()
	c.Faults, c.Warnings = found.Own(kithtype.LevelProblem), found.Own(kithtype.LevelWarning)
	return c
}

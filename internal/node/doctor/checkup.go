package doctor

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/node/health"
	"github.com/kith-go/kith/internal/node/host"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/transport"
)

const (
	// probeLimit bounds all probes of a checkup, so that it arrives before its caller gives up.
	probeLimit = 6 * time.Second
	// readyLimit is how long a checkup waits for a read, the disk, and the conditions of the program.
	readyLimit = 3 * time.Second
	// settleLimit is how long a problem with other nodes must last to appear in a checkup.
	settleLimit = 500 * time.Millisecond
	// checkHops is how often a check of files or conditions may wait for a processor.
	checkHops = late.RoundTrip
)

// Checkup examines the node, and tries the ports of its peers. It blocks until that is done or ctx
// ends, for at most probeLimit plus an allowance for the node's scheduling delay.
func (m *Monitor) Checkup(ctx context.Context) kithtype.Checkup {
	ctx, cancel := context.WithTimeout(ctx, m.allowOwnDelay(probeLimit))
	defer cancel()

	var found health.Probes
	var peers []Peer
	var diskFree int64
	var probes sync.WaitGroup
	raft := m.Raft.Status()
	prober := m.prober(&raft)
	probes.Go(func() { peers = prober.Peers(ctx, prober.Tried()) })
	probes.Go(func() { diskFree = m.probeFiles(ctx, &found) })
	probes.Go(func() { found.ReadWait = m.probeReadiness(ctx, &raft) })
	probes.Go(func() { m.Raft.CheckJoinAddrs(ctx) })
	if raft.State == "leader" {
		_ = m.Raft.View(func(machine *state.Machine) { found.Counts = countsOf(machine) }) // a leader has a state
	}
	_ = m.Raft.View(func(machine *state.Machine) { found.Journals = journal.Reports(machine) }) // without a state, other facts say why
	f := m.settledFacts(ctx)
	probes.Wait()

	f.Probes, f.Peers, f.DiskFree, f.Unmet = found, peers, diskFree, m.Conditions.failures()
	f.Join, f.List.Own = m.Raft.JoinWarnings(), m.bootstrapNames()
	f.RemovalWitness = m.Raft.RemovalWitness()
	f.Load.Usage = m.heaviestUsers(f.Status.Name, f.Load)
	f.OpenFiles, f.MaxFiles = host.Descriptors()
	if !m.Host.Simulated {
		f.MemoryLimit, f.MemoryCollected = MemoryLimit()
	}

	f.Time = m.Host.Now()
	return judge(f)
}

// settledFacts gives problems with other nodes a moment to pass: right after a start or an election,
// connections are still being opened. If the voters have scheduling delays, it also waits until an
// election is over, and the voters have heard from each other again.
func (m *Monitor) settledFacts(ctx context.Context) *health.Node {
	for began := time.Now(); ; {
		f := m.facts()
		if !health.Diagnose(health.Facts{Node: f}).HasProblemWithOthers() {
			return f
		}

		limit := settleLimit
		if m.mayBeElecting(f.Consensus) {
			limit += late.RaftWrite * max(m.Late.Delay(), m.Late.Reported().Voters)
		}
		if time.Since(began) >= limit || !wakeup.Sleep(ctx, settleLimit/5) {
			return f
		}
	}
}

// mayBeElecting reports whether this node lacks a leader although most voters run, or has not heard
// from a voter that runs.
func (m *Monitor) mayBeElecting(raft *kithtype.ConsensusStatus) bool {
	unheard := func(voter kithtype.ConsensusMember) bool {
		member, _ := m.Gossip.Member(voter.Name)
		return voter.Voter && !voter.Connected && member.Status == membership.StatusAlive && !member.Unreachable
	}
	return m.majorityRuns(raft) && (raft.Leader == "" || slices.ContainsFunc(raft.Members, unheard))
}

// majorityRuns reports whether gossip reaches most voters.
func (m *Monitor) majorityRuns(raft *kithtype.ConsensusStatus) bool {
	voters, running := health.Voters(raft), 0
	for _, member := range m.Gossip.Members() {
		if member.Status == membership.StatusAlive && !member.Unreachable && slices.Contains(voters, member.Name) {
			running++
		}
	}
	return 2*running > len(voters)
}

// restoredRevision is a revision that no cluster reaches through normal writes. A restored cluster
// starts above it, because its first revision is the time in microseconds.
const restoredRevision = 1 << 49

// fileCheckup is the part of a checkup that needs the disk.
type fileCheckup struct {
	key, warnings []string
	leftBehind    bool
	diskFree      int64 // -1 if it is unknown
}

// probeFiles examines the node's files. It gives up after a few seconds, because the disk may hang.
func (m *Monitor) probeFiles(ctx context.Context, found *health.Probes) (diskFree int64) {
	// Ignore the caller's deadline: a short one would make a healthy disk look stuck.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), m.allowOwnDelay(readyLimit))
	defer cancel()

	files, err := m.files.Do(ctx, func() (fileCheckup, error) {
		c := fileCheckup{key: KeyFile(m.Endpoint.KeyFile(), m.Endpoint.Key), warnings: m.Warnings.Report(), diskFree: -1}
		c.leftBehind = m.LeftBehind.Exists()
		if m.Dir != "" {
			if free, ok := host.FreeSpace(m.Dir); ok {
				c.diskFree = free
			}
		}
		return c, nil
	})

	found.Key = append(KeyRotation(m.Endpoint.Key), files.key...)
	if err != nil {
		found.FilesError = err.Error()
		return -1
	}
	found.Warnings = files.warnings
	if files.leftBehind {
		found.LeftBehind = health.LeftBehind{Dir: m.LeftBehind.Dir, Deliberate: m.LeftBehind.Deliberate}
		_ = m.Raft.View(func(machine *state.Machine) { found.LeftBehind.Restored = machine.Revision() >= restoredRevision })
	}
	return files.diskFree
}

// allowOwnDelay extends the time limit of a local check by an allowance for this node's scheduling
// delay.
func (m *Monitor) allowOwnDelay(limit time.Duration) time.Duration {
	return limit + checkHops*m.Late.Delay()
}

// CheckPeers tries the ports of the named nodes. It blocks until that is done or ctx ends.
func (m *Monitor) CheckPeers(ctx context.Context, names []string) []Peer {
	return m.prober(new(m.Raft.Status())).Peers(ctx, names)
}

func (m *Monitor) prober(raft *kithtype.ConsensusStatus) prober {
	p := prober{
		Name:       m.Endpoint.Self.Name,
		List:       m.List.Get(),
		Members:    m.Gossip.Members(),
		Voters:     health.Voters(raft),
		Registered: raft.Observers,
		Link:       m.Link,
		Network:    m.Network,
		Ping:       m.Gossip.Ping,
		Endpoint:   func(name string) string { return m.Messages.Peer(name).Status().Endpoint },
	}

	if m.Messages.Port() != 0 {
		p.Request = func(ctx context.Context, name string) error {
			_, err := m.Messages.Request(ctx, name, transport.SubjectPing, nil)
			return err
		}
	}
	return p
}

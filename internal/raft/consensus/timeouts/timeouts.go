// Package timeouts has the time-outs of consensus that depend on each other. They derive from a few
// base values, and the package's test lists the inequalities that they must keep.
package timeouts

import "time"

// The base values.
const (
	// Tick is the interval of a replica's periodic work, and by default also the interval of raft's
	// ticks.
	Tick = 50 * time.Millisecond
	// Retry is the shortest time before most things without an answer are sent again.
	Retry = time.Second
	// Report is the time between two reports of a voter about its links.
	Report = 500 * time.Millisecond
	// Ping is the longest time without a frame on a connection that an observer reads.
	Ping = time.Second
	// SlowSync is the longest fsync with which a node is guaranteed to count as healthy.
	SlowSync = 500 * time.Millisecond
	// FarRound is the longest round trip with which a node is guaranteed to count as healthy.
	FarRound = 300 * time.Millisecond
)

// Elections.
const (
	// HeartbeatTicks is the number of raft's ticks between two heartbeats.
	HeartbeatTicks = 2
	// ElectionTicks is the number of raft's ticks in an election timeout.
	ElectionTicks = 10
	// Election is the default election timeout, and the highest that can be configured.
	Election = ElectionTicks * Tick
	// MaxElection limits how far the election timeout grows in a slow cluster. Scheduling delays
	// can raise it further.
	MaxElection = 8 * Election
	// NoLeader is how long a node must be without a leader before it logs a warning. An election
	// ends sooner, unless a majority of the voters is missing.
	NoLeader = 6 * Election
	// Abstention is how long a voter with blocked links leaves an election to the others.
	Abstention = 20 * Election
	// PacedHeartbeat is the time between two heartbeats to a paced learner.
	PacedHeartbeat = Election
)

// Disks and progress (S21).
const (
	// SlowWrite is longer than an entry takes to reach a healthy disk. A leader waits this long for
	// its own disk before it hands over, and equally long for its successor's disk.
	SlowWrite = 5 * SlowSync / 2
	// Lag is how far a healthy node may be behind the commit. It allows for several fsyncs on a
	// slow disk under load.
	Lag = 4 * SlowSync
	// Stale is how long the Raft loop, the disk or incoming entries may be delayed before a node
	// reports the delay.
	Stale = 6 * SlowSync
	// Stuck is how long a member may go without receiving any of its missing entries, and how long
	// a leader may go without committing an entry.
	Stuck = 10 * SlowSync
)

// Links.
const (
	// FreshReport is the maximum age at which a report proves that a link works. It does not grow
	// in a slow cluster.
	FreshReport = 2 * Report
	// LinkSilence is how long a member may be silent before its link counts as broken. The limit is
	// longer if a majority is slow.
	LinkSilence = FreshReport + Report/2
	// MarkSilence is how long reports may arrive without marks before a node reports a gap.
	MarkSilence = 3 * Report
	// LargeProbe is the timeout of a probe with large packets, in addition to five round trips.
	LargeProbe = 2 * Retry
)

// Observers.
const (
	// Complaint is how long a report stays valid if its sender has no vote and no leader.
	Complaint = 3 * Ping / 2
	// ObserverSilence is how long an observer waits for a frame before it dials again.
	ObserverSilence = 5 * Ping / 2
	// ObserverGone is how long an observer without a session may be silent before the leader
	// removes it.
	ObserverGone = 2 * ObserverSilence
	// Saturated is how long an observer's link counts as saturated after the feed has filled it.
	Saturated = 2 * ObserverSilence
	// MemberPatience is how long a member waits for an observer to send or to read something.
	MemberPatience = 30 * Ping
)

// Sessions and crashes.
const (
	// RenewRetry is the time after which a renewal is requested again. It doubles, up to Retry.
	RenewRetry = Retry / 4
	// CrashProbe limits each attempt to reach a node that may have crashed.
	CrashProbe = Retry
	// CrashReport is how long a crash report counts. Voters repeat it after Retry while it matters.
	CrashReport = 3 * Retry
)

// Sessions that stretch (S11). A session outlasts the replacement of a silent leader, which takes
// SessionElections election timeouts and the result of Slowness.
const (
	SessionElections = 4
	// RepairElections replaces SessionElections on slow links and disks. There, a session must also
	// outlast the transfer of leadership away from a leader with a broken link.
	RepairElections = 7
	// SessionRenewals is how many renewals fit into a session, one after the other.
	SessionRenewals = 3
	// Lasting is how long a delay of links, disks or the leader must last before a node acts on it.
	Lasting = 3 * Retry
	// Calm is how long a session stays stretched after the need has ended.
	Calm = 30 * time.Second
)

// Slowness returns the time that slow round trips to a majority and slow fsyncs add to the
// replacement of a silent leader. The voters notice the silence after five round trips at most. The
// pre-vote, the vote, the first entry and the renewal take five more round trips, and four fsyncs.
// A split vote adds two round trips. Under load, each fsync also waits for one other fsync.
func Slowness(round, sync time.Duration) time.Duration { return 12*round + 8*min(sync, 2*SlowSync) }

// Repair returns how long beyond Stale a voter must keep renewing its session while no entries
// arrive, so that the session outlasts a leader whose large packets are lost. The leader's probe,
// the successor's probe, the election and the snapshot take five round trips each. The last renewal
// can be a fifth of the TTL old.
func Repair(round, ttl time.Duration) time.Duration {
	spare := max(0, ttl-ttl/5-RepairElections*Election)
	return max(0, 20*min(round, FarRound)-spare)
}

// IsPunctual reports whether the leader's scheduling delay (leaders) is at least a tick, and a
// node's delay is at most a quarter of it.
func IsPunctual(delay, leaders time.Duration) bool { return leaders >= Tick && delay <= leaders/4 }

// UsualTTL is the default TTL of sessions. Explanations and notices point out a longer TTL.
const UsualTTL = 5 * time.Second

// Ticks returns the number of whole ticks in d, which must not be negative.
func Ticks(d time.Duration) uint64 { return uint64(d / Tick) }

package scrape

import (
	"strings"

	dto "github.com/prometheus/client_model/go"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/api/duty"
	"github.com/kith-go/kith/internal/node/backend"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport"
)

// maxFunctions limits how many functions get metrics of their own. The first functions by name get
// them. The limit is needed because clients choose the names.
const maxFunctions = 100

// consensusStates are the values of [kith.ConsensusStatus].State.
var consensusStates = []string{"bootstrapping", "joining", "leader", "follower", "candidate", "learner", "observer", "stalled", "not a member", "lost", "halted"}

// Node is the subset of a node's methods that a [Collector] uses.
type Node interface {
	Status() kith.Status
	Members() []membership.Member
	MessageStats() transport.Stats
	DroppedLogRecords() uint64
	ShardSets() ([]shard.Status, error)
	ShardStats() []shard.Stats
	Sys() backend.Replica
	Duties() *duty.Host
}

// Collector reads the metrics of a node. It is safe for concurrent use.
type Collector struct {
	node   Node
	others otherPeers
}

// NewCollector returns a collector for node.
func NewCollector(node Node) *Collector { return &Collector{node: node} }

// Collect returns the node's current metrics, which the caller owns. It does not block, and keeps
// working after the node has ended.
func (c *Collector) Collect() []*dto.MetricFamily {
	out, s := new(output), c.node.Status()
	if s.Consensus == nil {
		s.Consensus = new(kith.ConsensusStatus)
	}
	gauge(out, "kith_info", "The node that answers; always 1.", 1, "node", s.Name, "cluster", s.Cluster, "version", s.Version)
	out.findings(s)
	counter(out, "kith_dropped_log_records_total", "Log records that were dropped because the log was blocked.", c.node.DroppedLogRecords())

	members := c.node.Members()
	named := namedPeers(s, members)
	out.gossip(s, members, named)
	out.consensus(s.Consensus, named)
	out.zones(s)
	out.state(s.Consensus)
	out.load(c.node, s.Consensus.Queue)
	out.backups(s.Backup)
	out.drains(c.node, s)
	out.shards(c.node)
	out.jobs(c.node)
	out.forwarding(c.node)

	stats, rest := c.others.update(c.node, named)
	out.peers(stats.Peers, named, rest)
	out.messages(stats)
	return out.sorted()
}

func (o *output) gossip(s kith.Status, members []membership.Member, named map[string]bool) {
	gauge(o, "kith_missing_peers", "Listed peers that are not alive.", len(s.Missing))
	const name, help = "kith_gossip_members", "Nodes that gossip knows, including this one: alive, leaving, left or failed."
	gauge(o, name, help, s.Alive, "status", "alive")
	gauge(o, name, help, s.Leaving, "status", "leaving")
	gauge(o, name, help, s.Left, "status", "left")
	gauge(o, name, help, s.Failed, "status", "failed")
	gauge(o, "kith_observers", "Members that are alive and are observers.", s.Observers)
	gauge(o, "kith_gossip_unreachable_members", "Members that are alive but cannot be reached from this node.", s.Unreachable)
	for _, m := range members {
		if m.Status == membership.StatusAlive && m.RTT > 0 && named[m.Name] {
			gauge(o, "kith_gossip_rtt_seconds", "Round trip of the latest probe of a member.", m.RTT.Seconds(), "peer", m.Name)
		}
	}
}

func (o *output) consensus(s *kith.ConsensusStatus, named map[string]bool) {
	stateHelp := "1 for the state of this node, 0 for the others: " + strings.Join(consensusStates, ", ") + "."
	for _, state := range consensusStates {
		gauge(o, "kith_consensus_state", stateHelp, truth(s.State == state), "state", state)
	}
	gauge(o, "kith_consensus_has_leader", "Whether this node knows a Raft leader.", truth(s.Leader != ""))
	gauge(o, "kith_consensus_stalled_seconds", "How long the disk or the Raft loop has made no progress; 0 below three seconds.", s.Stalled.Seconds())
	gauge(o, "kith_consensus_behind_seconds", "Age of the oldest committed entry that this node has not applied; 0 below three seconds.", s.Behind.Seconds())
	gauge(o, "kith_consensus_write_wait_seconds", "Time for which no write of this node was committed; 0 unless they are overdue.", s.WriteWait.Seconds())
	gauge(o, "kith_scheduling_delay_seconds", "Time that this node waits for a processor after each message; 0 below 15 ms.", s.SchedulingDelay.Seconds())
	gauge(o, "kith_session_stretched_ttl_seconds", "Time of a takeover after a silent failure of this node; 0 unless its session is stretched.", s.StretchedTTL.Seconds())
	gauge(o, "kith_consensus_term", "Raft term. It grows with each election.", s.Term)
	counter(o, "kith_consensus_committed_entries_total", "Log index up to which entries are committed.", s.Committed)
	counter(o, "kith_consensus_applied_entries_total", "Log index up to which this node has applied the entries.", s.Applied)
	voters, connected := 0, 0
	for _, m := range s.Members {
		if m.Voter {
			voters++
			connected += truth(m.Connected && s.Stalled == 0) // a stalled node receives nothing from any member
		}
	}
	if s.State == "leader" {
		o.lags(s.Members, named)
	}
	gauge(o, "kith_consensus_voters", "Voters of the cluster.", voters)
	gauge(o, "kith_consensus_connected_voters", "Voters that this node hears from, including itself; 0 while it is stalled.", connected)
	if s.Syncs > 0 {
		quantiles := map[float64]float64{0.5: s.SyncP50.Seconds(), 0.99: s.SyncP99.Seconds()}
		summary(o, "kith_disk_sync_seconds", "Time that fsyncs of the log take; the quantiles are of the last 1024.", s.Syncs, s.SyncTime, quantiles)
	}
	gauge(o, "kith_log_bytes", "Size of the log on disk.", s.LogBytes)
	gauge(o, "kith_snapshot_bytes", "Size of the latest snapshot on disk.", s.SnapshotBytes)
}

// lags sends the lag of each named member, and the largest of the others.
func (o *output) lags(members []kith.ConsensusMember, named map[string]bool) {
	lags := make(map[string]uint64)
	for _, m := range members {
		if named[m.Name] {
			// A node that returns with a new state directory is a member twice until it has caught
			// up. Report the lag of the newer member.
			lags[m.Name] = m.Lag
		} else {
			lags[others] = max(lags[others], m.Lag)
		}
	}

	for peer, lag := range lags {
		gauge(o, "kith_consensus_lag_entries", "Log entries that a member lacks. Only the Raft leader reports it.", lag, "peer", peer)
	}
}

func (o *output) state(s *kith.ConsensusStatus) {
	counter(o, "kith_changes_total", "Changes of the replicated state: its revision.", s.Revision)
	gauge(o, "kith_keys", "Keys.", s.Keys)
	gauge(o, "kith_state_bytes", "Size of the replicated state.", s.StateBytes)
	gauge(o, "kith_state_quota_bytes", "Limit of the size of the replicated state.", s.StateQuota)
	gauge(o, "kith_sessions", "Sessions of nodes and clients.", s.Sessions)
	gauge(o, "kith_locks", "Locks that are held.", s.Locks)
	gauge(o, "kith_lock_waiters", "Callers that wait for a lock.", s.LockWaiters)
	gauge(o, "kith_groups", "Groups that have members.", s.Groups)
}

// backups sends the metrics of scheduled backups, or nothing if the cluster schedules no backups.
func (o *output) backups(s *kithtype.BackupStatus) {
	if s == nil {
		return
	}

	gauge(o, "kith_backup_age_seconds", "Time since the last scheduled backup of the cluster began, or that this node has waited for the first.", s.Age.Seconds())
	gauge(o, "kith_backup_interval_seconds", "Interval of scheduled backups.", s.Every.Seconds())
	counter(o, "kith_backup_failures_total", "Attempts of this node to make a scheduled backup that failed.", s.Failures)
}

func (o *output) messages(s transport.Stats) {
	counter(o, "kith_message_refused_packets_total", "Packets that were malformed or not allowed.", s.Refused)
	counter(o, "kith_message_dropped_total", "One-way messages without a handler, and replies that the caller did not read.", s.Dropped)
	functions := 0
	for _, f := range s.Subjects {
		if strings.HasPrefix(f.Subject, "kith.") {
			continue
		}
		if functions++; functions > maxFunctions {
			continue
		}
		gauge(o, "kith_function_running", "Calls of a function of this node that are in progress.", f.Running, "function", f.Subject)
		gauge(o, "kith_function_waiting", "Calls of a function of this node that wait for others to end.", f.Waiting, "function", f.Subject)
		counter(o, "kith_function_failures_total", "Calls of a function of this node that returned an error.", f.Failed, "function", f.Subject)
		counter(o, "kith_function_refused_total", "Calls of a function of this node that never ran.", f.Refused, "function", f.Subject)
		histogram(o, "kith_function_seconds", "Time that calls of a function of this node ran.", distributionOf(f.Handled, f.Latency), "function", f.Subject)
	}
	gauge(o, "kith_functions", "Functions that this node offers. The first 100 by name have metrics of their own.", functions)
}

func truth(is bool) int {
	if is {
		return 1
	}
	return 0
}

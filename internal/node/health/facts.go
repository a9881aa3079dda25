package health

import (
	"net/netip"
	"time"

	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/base/straggler"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/service"
	"github.com/kith-go/kith/shard"
)

// Facts holds the observations from one point of view. Set exactly one field.
type Facts struct {
	Node    *Node
	Cluster *Cluster
	Machine *Machine
}

// Node is what a node knows without asking others. Fields that are zero raise no finding.
type Node struct {
	// Checkup has the facts that nodes also send to each other. Consensus must not be nil. The fields
	// that derive from findings, such as Faults, are ignored.
	kithtype.Checkup

	Ended        string // why the node has ended
	List         PeersList
	Missing      []MissingPeer // sorted by PID
	Live         []LivePeer
	StuckTo      string // the leader, if writes got stuck and large packets have not reached it since
	JustStarted  bool   // the cluster has only just elected its first leader since this node started
	MakesBackups bool
	Stopping     bool     // an orderly stop has begun
	Awaited      []string // the work that the stop waits for
	RestlessKeys []shard.RestlessKey
	Drain        kithtype.Drain // this node's own, which Status.Drains lacks until the cluster has it
	Stragglers   []straggler.Work
	Jobs         []Job
	Queues       []kithtype.JobQueue
	Shards       []shard.Status // at least the sets that have a finding
	Unmet        []FailedCheck  // the conditions for readiness that failed when they were last checked

	LastingDelay      time.Duration // the scheduling delay, if the node has been late for seconds
	LongestSessionTTL time.Duration // the node's setting

	// Problem texts from the log queue, from DNS lookups, and from Config.Problems and
	// Node.AddProblems.
	Log, DNS, Problems []string
	// Followed has notices about the values of keys that the program follows.
	Followed []string

	SilentHolders []SilentHolder
	Hosts         map[string]netip.Addr // the IP addresses of the voters, by name, as far as gossip knows them

	UnreachableHolders []UnreachableHolder
	Vacancies          []Vacancy

	Join           []string // sentences about the addresses to join
	RemovalWitness string   // a member that the node's state does not know, and that refuses it as removed

	Probes Probes
}

// FailedCheck is a check of the program that has failed.
type FailedCheck struct{ Name, Error string }

// Probes are the facts about a node that take time to collect, so only a checkup has them.
type Probes struct {
	ReadWait   time.Duration // how long a read has waited in vain
	FilesError string        // why the files could not be examined
	Counts     Counts        // set only on the leader
	Journals   []journal.Report
	LeftBehind LeftBehind

	// Key has warnings about the cluster key and its file. Warnings come from Node.AddWarnings.
	Key, Warnings []string
}

// Cluster is what one node has collected from all nodes.
type Cluster struct {
	Reports  []Report // from the nodes that have answered; at least one, and each with Consensus
	Silent   []string // the listed peers that have not answered
	Coverage Coverage

	// Shards and Services come from the state of the node that Collector names.
	Collector string
	Shards    []shard.Status
	Services  []service.View
}

// Report is the checkup of a node, as another node has received it.
type Report struct {
	kithtype.Checkup
	// Ahead is how far the reporting node's clock is ahead of this machine's, minus the time that the
	// reply took.
	Ahead time.Duration
}

// Values of PortCheckup.Failure.
const (
	FailureRefused = "refused"
	FailureSilent  = "silent"
	FailureOther   = "other"
	FailureLeaving = "leaving" // the peer answers that it is stopping
	FailureUnknown = "unknown" // DNS has no such name
	FailureStale   = "stale"   // DNS has an address at which the peer no longer runs
)

// Answers reports whether a port was tried and has answered.
func Answers(p kithtype.PortCheckup) bool { return p.Address != "" && p.Failure == "" }

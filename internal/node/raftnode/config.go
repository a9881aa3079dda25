package raftnode

import (
	"log/slog"
	"time"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/timeline"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/internal/raft/consensus"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/peers"
)

// Config describes a node. SessionTTL, SnapshotBytes, SegmentBytes and BootstrapVoters may be
// zero, Dir is empty for a node that keeps its state in memory.
type Config struct {
	Name        string
	PID         uint32
	Incarnation uint64
	// Peers returns the current peers list.
	Peers func() *peers.Peers
	// ExpectedPeers returns the peers that this node expects in a restored cluster (S19).
	ExpectedPeers func() *peers.Peers
	// Self is this node's entry, with which it runs.
	Self *peers.Peer
	// Locate returns the control address of the peer with this name.
	Locate func(name string) (addr string, err error)
	// Contacts returns the control addresses of nodes that may be members, by name, whether or not Peers has them.
	Contacts func() map[string]string
	// Alive reports whether gossip sees the node with this name alive.
	Alive func(name string) bool
	// Drains reports whether the release of the node with this name can drain.
	Drains func(name string) bool
	// Report: see peerlist.Reconciler.Answer.
	Report func(peerlist.Question) peerlist.Report
	// Unlisted: see peerlist.Reconciler.NoteUnlisted.
	Unlisted func(begins bool)
	// JoinAddrs are control addresses of possible members. A node that has them asks to be added if it is not listed.
	JoinAddrs []string
	// Advertise is the address that it then asks for, "" for the one from which it connects.
	Advertise string
	// Recorded: see placement.Facts.
	Recorded bool
	// BootstrapVoters overrides which voters must be present for the bootstrap (S1).
	BootstrapVoters []string
	// Join means that the cluster exists. NoBootstrap forbids forming one. Unknown means that no member can know this node.
	Join, NoBootstrap, Unknown bool
	// NeverAlone: see bootstrap.Config.
	NeverAlone bool
	// Expected means that other nodes may wait for this one in package discovery.
	Expected bool
	// Joined is the ID of the cluster that has just accepted this node's request to join, "" if none
	// has. An observer needs it, and follows no other cluster.
	Joined string
	// Observer makes the node follow the cluster without being a member. MessagePort returns the port
	// that it registers; it is called after Start.
	Observer    bool
	MessagePort func() uint16

	FS    disk.FS
	Dir   string
	Clock func() time.Duration
	Now   func() time.Time
	Late  *late.Meter
	Log   *slog.Logger
	// Timeline: see consensus.Config.
	Timeline *timeline.Log

	ElectionTimeout          time.Duration // see consensus.Config
	SessionTTL, SessionGrace time.Duration
	LongestTTL               time.Duration // see consensus.Config
	NoCrashDetection         bool
	RefusalMeansCrash        bool
	ReplaceAfter             time.Duration // see consensus.Config; negative: never
	// Zone: see consensus.Config.
	Zone func(name string) (zone string, known bool)
	// Crashed: see consensus.Config.
	Crashed func(name string, incarnation uint64)

	SegmentBytes, SnapshotBytes int64
}

func (n *Node) replicaConfig(cluster *statepb.Cluster, self uint64) consensus.Config {
	cfg := n.cfg
	return consensus.Config{
		Cluster: cluster, Self: self, Name: cfg.Name, PID: cfg.PID, Incarnation: cfg.Incarnation, Predecessors: n.yields,
		FS: cfg.FS, Dir: cfg.Dir, Dial: n.dial, Notifier: &n.notifier, Clock: cfg.Clock, Log: cfg.Log, Timeline: cfg.Timeline,
		SessionTTL: cfg.SessionTTL, SessionGrace: cfg.SessionGrace, NoCrashDetection: cfg.NoCrashDetection,
		ElectionTimeout: cfg.ElectionTimeout, ReplaceAfter: cfg.ReplaceAfter, Zone: cfg.Zone, Crashed: cfg.Crashed,
		LongestTTL: cfg.LongestTTL, Late: cfg.Late, RefusalMeansCrash: cfg.RefusalMeansCrash,
		SegmentBytes: cfg.SegmentBytes, SnapshotBytes: cfg.SnapshotBytes, TrailBytes: cfg.SnapshotBytes / 4,
	}
}

package kith

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/doctor"
	"github.com/kith-go/kith/internal/raft/consensus"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
)

// Status describes a node at one moment.
type Status struct {
	Name        string                 `json:"name"`
	PID         uint32                 `json:"pid"`
	Cluster     string                 `json:"cluster"`
	Version     string                 `json:"version"`
	Incarnation membership.Incarnation `json:"incarnation"`
	Started     time.Time              `json:"started"`
	// ControlAddr is the address of the control port, as other nodes dial it.
	ControlAddr netip.AddrPort `json:"control_address"`
	// Dir is the state directory, "" for a node that keeps its state in memory.
	Dir string `json:"dir"`
	// Encrypted reports whether there is a cluster key.
	Encrypted bool `json:"encrypted"`

	// PeersPath is the peers file, "" without one.
	PeersPath string `json:"peers_path"`
	// PeersLoaded is when the peers list took effect, zero for a standalone node.
	PeersLoaded time.Time `json:"peers_loaded,omitzero"`
	// PeersPending describes changes in the list that take effect when this node restarts.
	PeersPending string `json:"peers_pending,omitempty"`
	// PeersError is why newer content of the file or server is not in force.
	PeersError string `json:"peers_error,omitempty"`
	// PeersConflicts describes edits of this node's peers file that were not applied, because the same entry was changed
	// elsewhere.
	PeersConflicts []string `json:"peers_conflicts,omitempty"`
	// Sync describes the server that the list comes from, nil without one.
	Sync *peers.SyncState `json:"-"`

	// The number of members in each state, including this node. Unreachable ones are also counted as alive.
	Alive       int `json:"alive"`
	Leaving     int `json:"leaving"`
	Left        int `json:"left"`
	Failed      int `json:"failed"`
	Unreachable int `json:"unreachable"`
	// Missing are the listed peers that are not alive, sorted by PID.
	Missing []MissingPeer `json:"missing"`
	// Consensus is this node's part in Raft.
	Consensus *ConsensusStatus `json:"-"`
	// Problems describes everything that needs attention, each with a remedy if there is one.
	Problems []string `json:"problems"`
}

// Healthy reports whether there are no problems.
func (s Status) Healthy() bool { return len(s.Problems) == 0 }

// MissingPeer is a listed peer that is not alive, with its Name and address (Addr), its last known Status, and the LastError of the Attempts to reach it.
type MissingPeer = doctor.MissingPeer

// ConsensusStatus describes a node's part in Raft: State, such as "leader" or "follower", the names of the Leader and the Members, Term, the log
// indexes Committed and Applied, what the leader waits for (Pending), and a Problem, "" if there is none. The schema Consensus in
// httpapi/openapi.yaml describes all fields.
type ConsensusStatus = consensus.Status

// ConsensusMember is one member of the Raft group, as the answering node sees it: its Name, whether it is a Voter or a Learner, and whether it is
// Connected; the leader also knows its Lag in log entries.
type ConsensusMember = consensus.MemberStatus

// Status describes this node, with what it knows at the moment. It does not block.
func (n *Node) Status() Status {
	e, list, raft := n.endpoint, n.list.State(), n.raft.Status()
	raft.Members, raft.Pending = slices.Clone(raft.Members), slices.Clone(raft.Pending) // the caller may change them
	s := Status{
		Name: e.Self.Name, PID: e.Self.PID, Cluster: e.Cluster, Version: Version,
		Incarnation: e.ID, Started: e.ID.Started(), ControlAddr: n.link.Addr(), Dir: n.dir, Encrypted: !e.Key.IsZero(),
		PeersPath: e.PeersPath, PeersLoaded: list.Loaded, PeersPending: list.Pending,
		Missing: doctor.Missing(n.Peers(), n.Members(), n.gossip.SeedPeers()), Consensus: &raft,
	}
	if list.Err != nil {
		s.PeersError = list.Err.Error()
	}
	for _, c := range n.edits.Conflicts() {
		s.PeersConflicts = append(s.PeersConflicts, c.String())
	}
	if n.source.Standalone {
		s.PeersLoaded = time.Time{}
	}
	if n.source.Syncer != nil {
		s.Sync = new(n.source.Syncer.State())
	}
	members := n.Members()
	count := make(map[membership.Status]int)
	for _, m := range members {
		count[m.Status]++
		if m.Unreachable {
			s.Unreachable++
		}
	}
	s.Alive, s.Leaving = count[membership.StatusAlive], count[membership.StatusLeaving]
	s.Left, s.Failed = count[membership.StatusLeft], count[membership.StatusFailed]
	found := n.faults(s)
	found.AddMissing(s.Missing, s.Consensus)
	found.AddMembers(n.Peers(), members)
	found.AddQuorum(s.Consensus, members)
	s.Problems = found
	return s
}

// faults returns the problems of this node itself.
func (n *Node) faults(s Status) doctor.Problems {
	var found doctor.Problems
	if n.running.Err() != nil {
		found.Add("this node has ended: %v", cmp.Or(context.Cause(n.ctx), ErrClosed))
	}
	if s.PeersError != "" {
		found.Add("the newest peers list is not in force: %s", s.PeersError)
	}
	if s.Sync != nil && s.Sync.LastError != "" {
		found.Add("%s does not deliver the peers list (the one in force is %s old): %s", s.Sync.URL, s.Sync.Age.Round(time.Second), s.Sync.LastError)
	}
	remote := func(p *peers.Peer) bool { return !p.IsLoopback() && p.Name != s.Name }
	if s.ControlAddr.Addr().IsLoopback() && slices.ContainsFunc(n.Peers().Peers, remote) {
		found.Add("this node advertises %s, which other hosts cannot reach: give it an ip_address in the peers file", s.ControlAddr)
	}
	if _, err := n.Peers().Cluster(); err != nil && n.cfg.Cluster == "" {
		found.Add("the peers list: %v", err)
	}
	if s.PeersPending != "" {
		found.Add("%s", s.PeersPending)
	}
	for _, c := range s.PeersConflicts {
		found.Add("an edit of the peers list was not applied: %s", c)
	}
	found.AddConsensus(s.Consensus)
	if n.cfg.Problems != nil {
		found = append(found, n.cfg.Problems()...)
	}
	return found
}

package kith

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/node/doctor"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
)

// Status describes a node at one moment.
type Status struct {
	// Name is the node's name.
	Name string `json:"name"`
	// PID is the node's precedence ID, not a process ID.
	PID uint32 `json:"pid"`
	// Zone is the node's zone, "" if it has none.
	Zone string `json:"zone,omitempty"`
	// Cluster is the name of the cluster.
	Cluster string `json:"cluster"`
	// Version is the release of kith that the node runs.
	Version string `json:"version"`
	// Incarnation changes with every start of the node.
	Incarnation membership.Incarnation `json:"incarnation"`
	// Started is when the node started, by its own clock.
	Started time.Time `json:"started"`
	// ControlAddr is the address of the control port, as other nodes dial it.
	ControlAddr netip.AddrPort `json:"control_address"`
	// Dir is the state directory, "" for a node that keeps its state in memory.
	Dir string `json:"dir"`
	// Encrypted reports whether there is a cluster key.
	Encrypted bool `json:"encrypted"`
	// Observer reports whether this node is an observer.
	Observer bool `json:"observer,omitempty"`

	// PeersPath is the peers file, "" without one.
	PeersPath string `json:"peers_path"`
	// PeersLoaded is when the peers list took effect, zero for a standalone node.
	PeersLoaded time.Time `json:"peers_loaded,omitzero"`
	// PeersPending describes changes in the list that take effect when this node restarts.
	PeersPending string `json:"peers_pending,omitempty"`
	// PeersError says why newer content of the file or server was not applied.
	PeersError string `json:"peers_error,omitempty"`
	// PeersConflicts describes edits of this node's peers file that were not applied, because the
	// same entry was changed elsewhere.
	PeersConflicts []string `json:"peers_conflicts,omitempty"`
	// Sync describes the server that the list comes from, nil without one.
	Sync *peers.SyncState `json:"-"`

	// Alive is the number of members that are alive, including this node and unreachable ones.
	Alive int `json:"alive"`
	// Observers is how many of them are observers. One that has left or failed is not counted anywhere.
	Observers int `json:"observers,omitzero"`
	// Leaving is the number of members that have announced that they leave.
	Leaving int `json:"leaving"`
	// Left is the number of members that have left on purpose.
	Left int `json:"left"`
	// Failed is the number of members that have stopped answering.
	Failed int `json:"failed"`
	// Unreachable is the number of members that this node failed to reach at its last attempt.
	Unreachable int `json:"unreachable"`
	// Missing are the listed peers that are not alive, sorted by PID.
	Missing []MissingPeer `json:"missing"`

	// Consensus is this node's part in Raft.
	Consensus *ConsensusStatus `json:"-"`
	// Backup describes the scheduled backups of the cluster, nil if it has none.
	Backup *kithtype.BackupStatus `json:"backup,omitempty"`
	// Problems describes everything that needs attention, each with a remedy if there is one.
	Problems []string `json:"problems"`

	// Agreement repeats Consensus, but has the State "founding" in place of "bootstrapping".
	//
	// Deprecated: Use Consensus.
	Agreement *AgreementStatus `json:"-"`
}

// Healthy reports whether there are no problems.
func (s Status) Healthy() bool { return len(s.Problems) == 0 }

// MissingPeer is a listed peer that is not alive.
type MissingPeer struct {
	// Name is the peer's name.
	Name string `json:"name"`
	// PID is the peer's precedence ID.
	PID uint32 `json:"pid"`
	// Addr is the address of its control port, host:port.
	Addr string `json:"address"`
	// Status is its last known status, 0 if gossip has never seen it.
	Status membership.Status `json:"-"`

	// Attempts counts the failed attempts to reach it.
	Attempts int `json:"attempts"`
	// LastError is the error of the last attempt.
	LastError string `json:"last_error,omitempty"`
	// LastTry is the time of the last attempt, zero before the first.
	LastTry time.Time `json:"last_try,omitzero"`
	// NextTry is the time of the next attempt, zero if none is planned.
	NextTry time.Time `json:"next_try,omitzero"`
}

// Status describes this node from its local knowledge. It does not block. The caller owns the
// result.
func (n *Node) Status() Status {
	raft := n.raft.Status()
	s, _ := n.status(&raft)
	return s
}

// status returns the node's status, and those of its problems that concern the node itself.
func (n *Node) status(raft *kithtype.ConsensusStatus) (s Status, faults []string) {
	s = Status{
		Name:        n.endpoint.Self.Name,
		PID:         n.endpoint.Self.PID,
		Cluster:     n.endpoint.Cluster,
		Version:     Version,
		Incarnation: n.endpoint.ID,
		Started:     n.endpoint.ID.Started(),
		ControlAddr: n.link.Addr(),
		Dir:         n.dir,
		Encrypted:   !n.endpoint.Key.IsZero(),
		Observer:    n.cfg.Observer,
		Consensus:   newConsensusStatus(raft),
		Backup:      n.backups.Status(),
		Agreement:   newAgreementStatus(raft),
	}
	s.Zone, _ = n.gossip.Zone(s.Name)
	n.describePeersList(&s)

	list, members := n.Peers(), n.Members()
	s.countMembers(members)

	missing := doctor.WithoutRunning(doctor.Missing(list, members, n.gossip.SeedPeers()), raft, &n.greetings)
	for _, m := range missing {
		s.Missing = append(s.Missing, MissingPeer(m.MissingPeer))
	}

	advice := doctor.MajorityAdvice(doctor.MajorityStopped(raft, missing, len(list.Peers)))
	problems := n.faults(s, raft, advice)
	faults = slices.Clone(problems)
	problems.AddMissing(missing, raft)
	problems.AddMembers(list, members)
	problems.AddQuorum(raft, missing, advice)
	if sets, err := n.shards.TroubledSets(); err == nil { // otherwise other problems say why there is no state
		problems.AddShards(sets)
	}
	s.Problems = problems

	return s, faults
}

// describePeersList sets the fields of s that describe the peers list and its source.
func (n *Node) describePeersList(s *Status) {
	list := n.list.State()
	s.PeersPath = n.endpoint.PeersPath
	s.PeersPending = list.Pending
	if !n.source.Standalone {
		s.PeersLoaded = list.Loaded
	}
	if list.Err != nil {
		s.PeersError = list.Err.Error()
	}

	for _, c := range n.edits.Conflicts() {
		s.PeersConflicts = append(s.PeersConflicts, c.String())
	}

	if n.source.Syncer != nil {
		s.Sync = new(n.source.Syncer.State())
	}
}

// countMembers sets the number of members in each state.
func (s *Status) countMembers(members []membership.Member) {
	for _, m := range members {
		switch m.Status {
		case membership.StatusAlive:
			s.Alive++
			if m.Observer {
				s.Observers++
			}
		case membership.StatusLeaving:
			s.Leaving++
		case membership.StatusLeft:
			s.Left++
		case membership.StatusFailed:
			s.Failed++
		}

		if m.Unreachable {
			s.Unreachable++
		}
	}
}

// faults returns the problems of this node itself. advice is the remedy for a lost majority.
func (n *Node) faults(s Status, raft *kithtype.ConsensusStatus, advice string) doctor.Problems {
	var found doctor.Problems
	if n.running.Err() != nil {
		found.Add("this node has ended: %v", cmp.Or(context.Cause(n.ctx), ErrClosed))
	}

	if s.PeersError != "" {
		found.Add("the newest peers list was not applied: %s", s.PeersError)
	}
	if s.Sync != nil && s.Sync.LastError != "" {
		found.Add("%s does not deliver the peers list (the current one is %s old): %s",
			s.Sync.URL, s.Sync.Age.Round(time.Second), s.Sync.LastError)
	}

	remote := func(p *peers.Peer) bool { return !p.IsLoopback() && p.Name != s.Name }
	if s.ControlAddr.Addr().IsLoopback() && slices.ContainsFunc(n.Peers().Peers, remote) {
		remedy := "give it an ip_address in the peers file"
		if s.Observer {
			remedy = "join through another address, or set Config.Advertise (--advertise)"
		}
		found.Add("this node advertises %s, which other hosts cannot reach: %s", s.ControlAddr, remedy)
	}

	if problem := n.raft.AddressProblem(); problem != "" {
		found.Add("%s", problem)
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

	found.AddConsensus(raft, advice)
	found = append(found, n.stuckWrites.Problems()...)
	if n.cfg.Problems != nil {
		found = append(found, n.cfg.Problems()...)
	}
	return append(found, n.problems.Report()...)
}

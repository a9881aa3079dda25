package kithtype

import (
	"net/netip"
	"time"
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
	Incarnation Incarnation `json:"incarnation"`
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

	// Backup describes the scheduled backups of the cluster, nil if it has none.
	Backup *BackupStatus `json:"backup,omitempty"`
	// Problems describes everything that needs attention, each with a remedy if there is one.
	Problems []string `json:"problems"`
	// Findings has the Problems with their codes, and what else the node knows without a probe:
	// warnings, and conditions for readiness that fail. Nodes before release 0.6.0 report none.
	Findings []Finding `json:"findings,omitempty"`
	// Notices are reminders and suspicions, which a healthy node can have. Nodes before release 0.8.0
	// report none.
	Notices []Finding `json:"notices,omitempty"`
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
	Status MemberStatus `json:"-"`

	// Attempts counts the failed attempts to reach it.
	Attempts int `json:"attempts"`
	// LastError is the error of the last attempt.
	LastError string `json:"last_error,omitempty"`
	// LastTry is the time of the last attempt, zero before the first.
	LastTry time.Time `json:"last_try,omitzero"`
	// NextTry is the time of the next attempt, zero if none is planned.
	NextTry time.Time `json:"next_try,omitzero"`
}

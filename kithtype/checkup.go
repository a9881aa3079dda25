package kithtype

import (
	"time"
)

// Checkup is the result of a node's examination of itself and its connections. The command
// kith doctor compares the checkups of all nodes.
type Checkup struct {
	// Status is the node's status at the start of the checkup.
	Status Status `json:"status"`
	// Consensus duplicates Status.Consensus, which JSON omits.
	Consensus *ConsensusStatus `json:"consensus"`
	// SyncP99 is the 99th percentile of recent fsync times, corrected for a busy program. It
	// excludes the time that the node probably spent waiting for a processor. Consensus.SyncP99,
	// which JSON omits, includes that time.
	SyncP99 time.Duration `json:"sync_p99_ns"`
	// DiskRecovered reports that the disk is fast again, although SyncP99 is still high because of
	// earlier fsyncs. A disk has recovered when no fsync has been slow for 20 s. After three or
	// more stalls, the disk must stay fast for longer: three times the interval between the stalls,
	// up to an hour. An idle node tests a slow disk with one small fsync every few seconds.
	DiskRecovered bool `json:"disk_recovered,omitempty"`

	// Faults are the problems of this node itself, including every reason why it is not ready.
	// Unlike Status.Problems, Faults omits problems of other nodes and of the quorum.
	Faults []string `json:"faults"`
	// Warnings describe parts of this node's configuration that work now and may fail later.
	Warnings []string `json:"warnings,omitempty"`

	// StateLimit is the quota for Consensus.StateBytes, 0 if the node does not know it.
	StateLimit uint64 `json:"state_limit"`
	// LockBytes is the part of Consensus.StateBytes that is used by locks, groups, shards, sessions
	// and the events of kith.Node.Event. LockLimit is the quota for LockBytes, and is in addition to
	// StateLimit. Both fields are 0 if the node does not know the values.
	LockBytes uint64 `json:"lock_bytes,omitempty"`
	LockLimit uint64 `json:"lock_limit,omitempty"`
	// EventBytes is the part of LockBytes that the cluster frees when locks need the space: the size of the events.
	EventBytes uint64 `json:"event_bytes,omitempty"`
	// DiskFree is how many bytes the node can still write to the file system of its state
	// directory, -1 if that is unknown.
	DiskFree int64 `json:"disk_free"`
	// OpenFiles is how many file descriptors the process uses, 0 if that is unknown.
	OpenFiles int `json:"open_files"`
	// MaxFiles is how many file descriptors the process may use, 0 if that is unknown.
	MaxFiles int `json:"max_files"`
	// MemoryLimit is how many bytes the process may use: the limit of its cgroup, or GOMEMLIMIT
	// divided by 0.9 if that is less. It is 0 if there is no limit, or the limit is unknown.
	// MemoryCollected reports whether GOMEMLIMIT makes the garbage collector stay within the limit.
	MemoryLimit     int64 `json:"memory_limit,omitempty"`
	MemoryCollected bool  `json:"memory_collected,omitempty"`
	// ElectionTimeout and SessionTTL are the node's settings.
	ElectionTimeout time.Duration `json:"election_timeout_ns,omitzero"`
	SessionTTL      time.Duration `json:"session_ttl_ns,omitzero"`
	// Load says how busy the node is, and which clients and keys cause the load. It contains the
	// names of clients and the prefixes of keys.
	Load Load `json:"load,omitzero"`
	// Locations say where the node has found its peers file, its key and its state directory, and
	// why it chose them.
	Locations []Location `json:"locations,omitempty"`

	// Peers are the other nodes of the peers list, sorted by PID. If the list has more than nine
	// peers, Peers has only some of them. It then has all voters and the first nine peers of the
	// list, plus up to 16 others that are missing or unreachable. If the cluster has at most nine
	// nodes, Peers also has the observers, at the end.
	Peers []PeerCheckup `json:"peers"`
	// Time is the node's clock at the end of the checkup.
	Time time.Time `json:"time"`
}

// PeerCheckup describes how a node reaches a peer.
type PeerCheckup struct {
	// Name is the peer's name.
	Name string `json:"name"`
	// Gossip is the status that gossip reports, "" for a peer that gossip has never seen.
	Gossip string `json:"gossip"`
	// Control is the result for the control port over TCP.
	Control PortCheckup `json:"control"`
	// Packets is the result for the control port over UDP. It is empty if no port of the peer
	// answers.
	Packets PortCheckup `json:"packets"`
	// Messages is the result for the message port. It is empty if no port of the peer answers.
	Messages PortCheckup `json:"messages"`
	// Large is the result of sending large packets to the control port over TCP. It is empty if
	// that port does not answer.
	Large PortCheckup `json:"large,omitzero"`
	// Lookup is the result of resolving the peer's host name. It is empty if the peer is listed by
	// its IP address. Its Failure can also be "unknown" (there is no such name) or "stale" (the
	// peer runs at another address).
	Lookup PortCheckup `json:"lookup,omitzero"`
	// Observer reports whether the peer is an observer.
	Observer bool `json:"observer,omitempty"`
}

// PortCheckup is the result of an attempt to reach a port.
type PortCheckup struct {
	// Address is host:port, or "" if the port was not tried.
	Address string `json:"address,omitempty"`
	// Failure is "" if the peer has answered. Otherwise it is "refused" (no program listens there),
	// "silent", "key" (the peer has another cluster key), "program" (another program listens there),
	// "leaving" (the peer is stopping) or "other".
	Failure string `json:"failure,omitempty"`
	// Error is the text of the error, "" if the peer has answered.
	Error string `json:"error,omitempty"`
	// Accepted reports whether a "silent" control port has accepted the TCP connection.
	Accepted bool `json:"accepted,omitempty"`
	// Took is how long the attempt took. It is set only in PeerCheckup.Large.
	Took time.Duration `json:"took_ns,omitzero"`
}

// Values of Location.What.
const (
	LocationPeers = "peers file"
	LocationKey   = "key"
	LocationState = "state directory"
)

// Location says where a node has found one of its files, and why.
type Location struct {
	// What is [LocationPeers], [LocationKey] or [LocationState].
	What string `json:"what"`
	// Path is "" if the node has no such file.
	Path string `json:"path"`
	// Reason says why the node has chosen Path, or why it has none.
	Reason string `json:"reason"`
}

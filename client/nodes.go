package client

import (
	"context"
	"encoding/json"
	"iter"
	"time"

	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/kithtype"
)

// StatusAbsent is the [NodeInfo.Status] of a listed peer that this node has never seen. The
// other statuses are the words of membership.Status.
const StatusAbsent = "absent"

// Kinds of [NodeChange] for the list of peers. The others are the words of membership.ChangeKind.
const (
	ListAdded   = "added"
	ListRemoved = "removed"
	ListChanged = "changed"
)

// Nodes is the reply to GET /nodes: the listed peers merged with the members that gossip knows.
type Nodes struct {
	// Cluster is the name of the cluster.
	Cluster string `json:"cluster"`
	// Self is the name of the node that answers.
	Self string `json:"self"`
	// PeersError is why the newest content of the peers file was not applied, "" if it was.
	PeersError string `json:"peers_error,omitempty"`
	// Nodes are sorted by PID, then by name. Nodes without a PID come last.
	Nodes []NodeInfo `json:"nodes"`
}

// NodeInfo is a member of the cluster, a listed peer, or both.
type NodeInfo struct {
	// PID is the precedence ID that the node reports. For a node that was never seen, it comes from
	// the peers list.
	PID uint32 `json:"pid"`
	// Name is the node's name.
	Name string `json:"name"`
	// Address is the address of the control port, host:port.
	Address string `json:"address"`
	// Zone is the node's zone, "" if it has none.
	Zone string `json:"zone,omitempty"`
	// Status is alive, leaving, left, failed or absent.
	Status string `json:"status"`
	// Self marks the node that answers.
	Self bool `json:"self"`
	// Voter marks a node that votes, as far as the answering node knows.
	Voter bool `json:"voter,omitempty"`
	// Observer marks an observer. It is listed only while it runs.
	Observer bool `json:"observer,omitempty"`
	// Drains says why the node drains, "" if it does not.
	Drains string `json:"drains,omitempty"`
	// InPeersFile is whether the list of peers has the node. FilePID and FileAddress are the PID and
	// the address in the list. Each is set only if it differs from the node's own.
	InPeersFile bool   `json:"in_peers_file"`
	FilePID     uint32 `json:"file_pid,omitempty"`
	FileAddress string `json:"file_address,omitempty"`
	// Incarnation differs between one start of the node and the next.
	Incarnation kithtype.Incarnation `json:"incarnation,omitzero"`
	// Version is the release of kith that the node runs, "" if unknown.
	Version string `json:"version,omitempty"`
	// RTT is an estimate of the round trip from the answering node, 0 without one.
	RTT Millis `json:"rtt_ms,omitzero"`
	// Unreachable reports whether the answering node's last attempt to reach this node failed.
	// Reason says why.
	Unreachable bool   `json:"unreachable"`
	Reason      string `json:"reason,omitempty"`
	// Since is when the answering node learned Status.
	Since time.Time `json:"since,omitzero"`
	// Tags are the node's own labels.
	Tags map[string]string `json:"tags,omitempty"`
}

// Missing reports whether n is a listed peer that is not alive.
func (n NodeInfo) Missing() bool {
	return n.InPeersFile && n.Status != kithtype.StatusAlive.String()
}

// NodesEvent is one event of the stream of /nodes.
type NodesEvent struct {
	// Nodes is the state after the changes.
	Nodes
	// Changes lists the changes since the last event, oldest first. It is empty in the first event,
	// and if only PeersError has changed. Skipped counts the changes that a slow reader missed.
	Changes []NodeChange `json:"changes"`
	Skipped int          `json:"skipped,omitempty"`
}

// NodeChange is one change of a node, or of its entry in the list of peers.
type NodeChange struct {
	// Kind is a word of membership.ChangeKind, such as "joined" or "failed", or one of
	// [ListAdded], [ListRemoved] and [ListChanged].
	Kind string `json:"kind"`
	// Name is the node's name.
	Name string `json:"name"`
	// Time is when the change was noticed, by the clock of the answering node.
	Time time.Time `json:"time"`
	// PID, Address, Status, Since and Reason describe the node after the change. Previous is the
	// status before the change.
	PID      uint32    `json:"pid,omitempty"`
	Address  string    `json:"address,omitempty"`
	Status   string    `json:"status,omitempty"`
	Previous string    `json:"previous,omitempty"`
	Since    time.Time `json:"since,omitzero"`
	Reason   string    `json:"reason,omitempty"`
	// Observer reports whether the node is an observer.
	Observer bool `json:"observer,omitempty"`
	// Fields are the changed fields of an entry in the list.
	Fields []string `json:"fields,omitempty"`
}

// Nodes returns the nodes of the cluster as the agent sees them.
func (c *Client) Nodes(ctx context.Context) (nodes Nodes, err error) {
	_, err = c.decode(ctx, request{op: "list nodes", path: "/nodes"}, &nodes)
	return nodes, err
}

// WatchNodes returns the nodes of the cluster, and again after every change. It ends with ctx, or
// with an error: [ErrStreamEnded] if the server has ended the stream, an [*UnreachableError] if no
// agent replied or the connection was lost, or a [*ReplyError].
func (c *Client) WatchNodes(ctx context.Context) iter.Seq2[NodesEvent, error] {
	return readStream(ctx, c, request{op: "watch nodes", path: "/nodes"}, decodeNodes)
}

func decodeNodes(name, data string) (event NodesEvent, known bool, err error) {
	if name != httpwire.EventView && name != httpwire.EventChange {
		return event, false, nil
	}
	return event, true, json.Unmarshal([]byte(data), &event)
}

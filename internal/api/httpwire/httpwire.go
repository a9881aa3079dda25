// Package httpwire has the parts of the HTTP API that the server (httpapi) and the client (client)
// must agree on: headers, limits, the encoding of errors, and server-sent events.
package httpwire

import (
	"net/http"
	"strings"
	"time"
)

// Headers of requests.
const (
	// ClientHeader has the client's ID.
	ClientHeader = "X-Client-Id"
	// SessionHeader has the number of the client's session, also in replies.
	SessionHeader = "X-Session"
	// LeaderHeader is for clients that know several agents. Its value is a time in milliseconds. If
	// the agent has had no leader for that long, it refuses the request, so that the client can try
	// another agent.
	LeaderHeader = "X-Leader-Within"
	// PreferHeader with the value PreferSizes asks for a listing with the sizes of the values in
	// place of the values. A server may ignore it (RFC 7240).
	PreferHeader, PreferSizes = "Prefer", "sizes"
	// PreferWork asks a removal to wait for the work of its nodes beyond the request's timeout.
	// PreferForce asks it not to wait for that work.
	PreferWork, PreferForce = "wait-for-work", "force"
	// GiveWayHeader has the number of leaders of a group, in the requests that join the group and that
	// follow the member. It asks the agent to revoke the member when that must give way in a drain.
	GiveWayHeader = "X-Give-Way"
)

// Headers of replies.
const (
	// RevisionHeader has the revision of the key that was read, of the change that was made, or,
	// after a conflict, the key's current revision.
	RevisionHeader = "X-Revision"

	CreatedHeader   = "X-Created-Revision" // the revision at which the key was created
	TTLHeader       = "X-TTL"              // the milliseconds that the key has left
	EphemeralHeader = "X-Ephemeral"        // present if the key ends with a session
	DeletedHeader   = "X-Deleted"          // the number of deleted keys
	TokenHeader     = "X-Token"            // the fencing token
	PositionHeader  = "X-Position"         // the position in a lock or group
	RoundTripHeader = "X-Round-Trip"       // the milliseconds between a request to a peer and its reply
	PeerHeader      = "X-Peer"             // the name of the peer that replied
)

// Limits of bodies, in bytes.
const (
	MaxValue       = 1 << 20  // unless the cluster has raised value_bytes
	MaxRaisedValue = 16 << 20 // the highest value_bytes
	MaxTxnBody     = 12 << 20
	MaxMessage     = 16 << 20
	MaxReply       = 64 << 20 // of one reply or event
)

const (
	// ClusterTimeout is how long a request waits for the cluster unless the client sets another
	// time. Clients wait a little longer for a reply, so that they learn the reason from the agent.
	ClusterTimeout = 8 * time.Second
	// HeartbeatInterval is the time between two comments on a stream.
	HeartbeatInterval = 15 * time.Second
	// StaleAfter is how long a linearizable read may take before the agent counts as stale. It
	// outlasts several elections.
	StaleAfter = 5 * time.Second
)

// Published is the reply to POST /publish/{topic}.
type Published struct {
	Reached int `json:"reached"`
}

// SharedStreams is how many requests an agent accepts at a time on one connection with HTTP/2.
// Clients assume this number until they have the agent's settings, so it must not be lower.
const SharedStreams = 100

// UploadWindow bounds the large values that an agent has in memory and has not yet committed, in
// bytes. Further values wait unread in their connections.
const UploadWindow = 8 << 20

// UploadBurst is how many bytes of large values may wait or be in progress before any is refused.
const UploadBurst = 64 << 20

// IsKeyRequest reports whether a request reads or writes keys, or fires an event. Under overload,
// such requests are limited to their client's fair share. Requests for locks, groups and sessions
// are not.
func IsKeyRequest(method, path string) bool {
	segment, _, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	return segment == "data" || segment == "txn" || segment == "watches" && method == http.MethodPost
}

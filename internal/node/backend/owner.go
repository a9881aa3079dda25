package backend

import (
	"strings"

	"github.com/kith-go/kith/internal/raft/state"
)

// Owner identifies a session. The cluster knows it as the session's client.
type Owner struct {
	// Name is the client's ID, or the address of the connection that identifies the client.
	Name string
	// Node is the agent that renews the session, "" if the client does. So each agent keeps a
	// session of its own for a client, and a late request to one agent cannot affect what the
	// client holds through another.
	Node string
	// Connection is the ID of the connection that identifies the client, "" for clients with an ID.
	Connection string
}

// separator is not allowed in the value of a header, so no client ID contains it.
const separator = "\x1f"

// Encode returns the client of the session, as the cluster knows it.
func (o Owner) Encode() string {
	switch {
	case o.Node == "":
		return o.Name
	case o.Connection == "":
		return o.Name + separator + o.Node
	}
	return o.Name + separator + o.Node + separator + o.Connection
}

// DecodeOwner reverses [Owner.Encode].
func DecodeOwner(client string) (o Owner) {
	o.Name, client, _ = strings.Cut(client, separator)
	o.Node, o.Connection, _ = strings.Cut(client, separator)
	return o
}

// Requester is the client that makes a request. The zero value owns nothing.
type Requester struct {
	ID         string // "" if its connection identifies it
	Session    uint64 // restricts the request to this session; 0 for all of the client's sessions
	Name       string // its ID, or else its address
	Connection string // "" if the server does not track connections
}

// owns reports whether the given session of a client, and so its slots, belong to the requester.
func (req Requester) owns(session uint64, client string) bool {
	o := DecodeOwner(client)
	switch {
	case req.Session != 0:
		return session == req.Session
	case client == "":
		return false
	case req.ID != "":
		return o.Connection == "" && o.Name == req.ID
	}
	return req.Connection != "" && o.Connection == req.Connection
}

// sessions returns the IDs of the requester's sessions in m. Each agent may keep a separate session
// for the requester.
func (req Requester) sessions(m *state.Machine) (ids []uint64) {
	if req.Session != 0 {
		return []uint64{req.Session}
	}

	if s, ok := m.ClientSession(req.ID); ok {
		ids = append(ids, s.ID)
	}
	for s := range m.ClientSessions(req.Name + separator) {
		if req.owns(s.ID, s.Client) {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

package transport

// Abilities is a set of additions to the protocol between nodes. Each node announces its set when a
// connection opens, so nodes of different releases use only what both understand. A release that
// announces nothing has the empty set. The bits are on the wire, and must never be reused.
type Abilities uint64

const (
	// namesClients means that only the node's router sends requests to subjectRouted, so the name of
	// the client in such a request can be trusted.
	namesClients Abilities = 1 << iota
	// checksLead means that the node understands flagForLeader.
	checksLead

	ownAbilities = namesClients | checksLead
)

// has reports whether the set includes all of want.
func (a Abilities) has(want Abilities) bool { return a&want == want }

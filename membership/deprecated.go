package membership

import (
	"context"
	"errors"
	"time"
)

// Contact is the former name of [SeedPeer].
//
// Deprecated: Use SeedPeer.
type Contact = SeedPeer

// ContactState is the former form of [SeedPeerState].
//
// Deprecated: Use SeedPeerState.
type ContactState struct {
	Contact
	// Attempts, LastTry, LastError and NextTry mean the same as in [SeedPeerState].
	Attempts  int
	LastTry   time.Time
	LastError error
	NextTry   time.Time
}

// SetContacts is the former name of [Gossip.SetSeedPeers].
//
// Deprecated: Use SetSeedPeers.
func (g *Gossip) SetContacts(contacts []Contact) { g.SetSeedPeers(contacts) }

// Contacts is the former form of [Gossip.SeedPeers].
//
// Deprecated: Use SeedPeers.
func (g *Gossip) Contacts() []ContactState {
	seeds := g.SeedPeers()
	contacts := make([]ContactState, len(seeds))
	for i, s := range seeds {
		contacts[i] = ContactState{
			Contact:   s.SeedPeer,
			Attempts:  s.Attempts,
			LastTry:   s.LastTry,
			LastError: s.LastError,
			NextTry:   s.NextTry,
		}
	}
	return contacts
}

// Running reports whether the Gossip is started and not closed.
//
// Deprecated: A Gossip runs from Start to Leave or Close.
func (g *Gossip) Running() bool { return g.started.Load() && g.ctx.Err() == nil }

// MaxBroadcast limits the bytes of the name and the payload of kith's Node.Broadcast together.
//
// Deprecated: Use Node.Publish, which has the limit transport.Limits.Message.
const MaxBroadcast = 480

// MaxQuery limits the bytes of the name and the payload of kith's Node.Query together, and the bytes
// of each answer.
//
// Deprecated: Use Node.RequestAll, which has the limit transport.Limits.Message.
const MaxQuery = 896

// ErrReserved is returned for a broadcast or a query whose name begins with "_".
//
// Deprecated: Node.Publish and Node.RequestAll return transport.ErrSubject for invalid names.
var ErrReserved = errors.New("membership: names that begin with _ are reserved")

// ErrLagged ends a stream of broadcasts whose reader is too slow.
//
// Deprecated: Node.Subscribe reports a *transport.LagError.
var ErrLagged = errors.New("membership: reader too slow")

// Broadcast is a message from kith's Node.Broadcast.
//
// Deprecated: Node.Subscribe returns a transport.Message.
type Broadcast struct {
	// Name is the name of the broadcast, and Payload its content.
	Name    string
	Payload []byte
}

// Response is the answer of one member to kith's Node.Query.
//
// Deprecated: Node.RequestAll returns a transport.Message.
type Response struct {
	// From is the name of the member, and Payload its answer.
	From    string
	Payload []byte
}

// QueryHandler answers a query of the named node. ctx ends when that node stops waiting, or this
// one ends. A nil answer sends none; one above MaxQuery bytes is logged and not sent. The handler
// owns payload, and must be safe for concurrent use.
//
// Deprecated: Node.Handle takes a transport.Handler.
type QueryHandler func(ctx context.Context, from string, payload []byte) []byte

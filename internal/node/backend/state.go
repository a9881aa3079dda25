// Package backend does for package httpapi what the API of a node cannot: it acts on sessions and
// slots that outlive a request, and may have been created through another node. It takes and returns
// the types of the public packages, so that httpapi knows neither the state machine nor its commands.
//
// Methods with a context block until a majority has answered or the context ends. The others read the
// node's copy of the state, and fail while there is none.
package backend

import (
	"context"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/remote"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/kv"
)

// Replica is the result of kith.Node.Sys.
type Replica = remote.Replica

// State is the replicated state, as one node has it. It is safe for concurrent use.
type State struct{ replica Replica }

// New returns the state of a node.
func New(r Replica) State { return State{r} }

// In returns a state that makes no changes after the session has ended.
func (s State) In(session Session) State {
	return State{remote.Bind(s.replica, session.Client, session.ID)}
}

// Await blocks until a majority has confirmed the node's copy. With stale, it blocks only while the
// node applies its own log and catches up after a restart.
func (s State) Await(ctx context.Context, stale bool) error {
	return replica.Await(ctx, s.replica, stale)
}

// Keys returns the keys.
func (s State) Keys() *kv.Store { return kv.NewStore(s.replica) }

// SharedKeys returns the keys for reading. The values are shared with the state: do not modify
// them.
func (s State) SharedKeys() *kv.Store { return kv.NewStore(replica.SharedValues{Replica: s.replica}) }

// Limits returns the limits of the cluster, with defaults in place of zeros.
func (s State) Limits() (limits kithtype.Limits, err error) {
	err = s.replica.View(func(m *state.Machine) { limits = replica.PublicLimits(m.Limits()) })
	return limits, err
}

func notDone(err error) error { return &outcome.Error{Outcome: outcome.NotDone, Err: err} }

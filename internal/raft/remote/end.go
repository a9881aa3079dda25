package remote

import (
	"context"
	"errors"
	"math"
	"slices"
	"strconv"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/consensus"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// Ending a session releases its locks at once, so the contexts of all its handles must end first
// (S11). To ensure that, each session has a queue of handles, which works like a readers-writer
// lock. Every lease has a slot in it. To end the session, a node adds a special slot, the end
// marker. The queue then admits no further slots, and each lease ends and leaves the queue. A
// handle that is cut off or dead does not leave. In that case the session times out, because a
// session with the marker is no longer renewed.
const (
	handleLimit = math.MaxInt32
	markerLimit = 1
)

// handlesQueue returns the name of a session's queue of handles. The prefix hides it from listings
// in all releases, and no set of shards has a control character in its name.
func handlesQueue(session uint64) *statepb.QueueName {
	return &statepb.QueueName{
		Kind: statepb.QueueName_LOCK,
		Name: state.ShardPrefix + "\x1fhandles-" + strconv.FormatUint(session, 10),
	}
}

// readHandles returns the slots of a session's leases in this node's state, and whether the session
// has the end marker.
func readHandles(r Replica, session uint64) (leases []*state.Slot, ending bool, err error) {
	name := handlesQueue(session)
	err = r.View(func(m *state.Machine) {
		q, _ := m.Queue(name.Kind, name.Name)
		leases = slices.DeleteFunc(slices.Clone(q.Slots), func(s *state.Slot) bool { return s.Limit == markerLimit })
		ending = len(leases) < len(q.Slots)
	})
	return leases, ending, err
}

func isEnding(r Replica, session uint64) bool {
	_, ending, _ := readHandles(r, session)
	return ending
}

// EndSession ends the client's session and everything that belongs to it, after the contexts of its
// handles have ended. It blocks until then, which takes the TTL if a handle does not answer, or
// until ctx ends. The error is ErrSessionEnded if there is no session.
func EndSession(ctx context.Context, r Replica, client string) error {
	s, err := currentSession(ctx, r, client)
	if err != nil {
		return err
	}

	if leases, _, err := readHandles(r, s.ID); err == nil && len(leases) == 0 {
		return s.End(ctx) // saves a write for clients of the HTTP API
	}
	return endAfterHandles(ctx, r, s)
}

// currentSession returns the session that the client has now. It opens none.
func currentSession(ctx context.Context, r Replica, client string) (*consensus.Session, error) {
	if err := r.Barrier(ctx); err != nil { // this node may not have applied an earlier end yet
		return nil, err
	}
	return existingSession(ctx, r, client)
}

// endAfterHandles ends a session when it has no leases any more. It blocks as EndSession does.
func endAfterHandles(ctx context.Context, r Replica, s *consensus.Session) error {
	name := handlesQueue(s.ID)
	marker := &statepb.Enter{Queue: name, Session: s.ID, Member: "end", Limit: markerLimit}
	if _, err := r.Propose(ctx, &statepb.Command{Op: &statepb.Command_Enter{Enter: marker}}); err != nil {
		return err
	}

	err := awaitNoLeases(ctx, r, s.ID)
	if err == nil && !hasEnded(r, s.ID) {
		err = s.End(ctx)
	}
	if errors.Is(err, outcome.ErrSessionEnded) { // it has timed out, or another call has ended it
		return nil
	}
	return outcome.AtLeast(err, outcome.Unknown)
}

// awaitNoLeases blocks until the leases of a session have left its queue of handles.
func awaitNoLeases(ctx context.Context, r Replica, session uint64) error {
	name := handlesQueue(session)
	changed, cancel := replica.SubscribeName(r, name.Name)
	defer cancel()

	for {
		leases, ending, err := readHandles(r, session)
		if err != nil || len(leases) == 0 || mutation.Bug(mutation.EndIgnoresHandles) {
			return err
		}

		for _, s := range leases {
			if ending || s.Revoked {
				continue
			}
			// The marker did not fit into the quota, so revoke the leases instead.
			if _, err := Revoke(ctx, r, name, s.Token); err != nil && !errors.Is(err, queue.ErrLost) {
				return err
			}
		}

		if _, err := replica.Wait(ctx, r, changed); err != nil {
			return queue.NotDone("", "", err, "a handle of the client does not answer; the session ends after its TTL")
		}
	}
}

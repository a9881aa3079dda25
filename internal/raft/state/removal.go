package state

import (
	"strconv"
	"time"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// removalKey marks a session whose node is about to be removed. The state machine treats it as an
// ordinary key. The node itself checks the key, and takes no new slots while it exists.
func removalKey(session uint64) string { return "kith/removing/" + strconv.FormatUint(session, 10) }

// MarkRemoval returns the command that marks a session, even if the quota is full. The mark ends
// with the session, or after ttl if the removal fails.
func MarkRemoval(session uint64, ttl time.Duration) *statepb.Command {
	mark := &statepb.Op{Kind: statepb.Op_SET, Key: removalKey(session), Session: session, TtlMs: uint64(ttl.Milliseconds())}
	return &statepb.Command{Op: &statepb.Command_Txn{Txn: &statepb.Txn{
		Then: []*statepb.Op{{Kind: statepb.Op_GET, Key: borrowKey}, mark},
	}}}
}

// AwaitsRemoval reports whether a session has the mark of [MarkRemoval].
func (m *Machine) AwaitsRemoval(session uint64) bool {
	_, marked := m.Get(removalKey(session))
	return marked
}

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
	return SetMark(removalKey(session), nil, session, ttl)
}

// AwaitsRemoval reports whether a session has the mark of [MarkRemoval].
func (m *Machine) AwaitsRemoval(session uint64) bool {
	_, marked := m.Get(removalKey(session))
	return marked
}

// SetMark returns the command that sets one of kith's own small keys, even if the quota is full.
// The key ends with the session and after ttl, unless they are 0.
func SetMark(key string, value []byte, session uint64, ttl time.Duration) *statepb.Command {
	mark := &statepb.Op{Kind: statepb.Op_SET, Key: key, Value: value, Session: session, TtlMs: uint64(ttl.Milliseconds())}
	return &statepb.Command{Op: &statepb.Command_Txn{Txn: &statepb.Txn{
		Then: []*statepb.Op{{Kind: statepb.Op_GET, Key: borrowKey}, mark},
	}}}
}

// IfKeyAt makes a transaction depend on the revision of a key, which is 0 for an absent key. It
// returns cmd.
func IfKeyAt(key string, revision uint64, cmd *statepb.Command) *statepb.Command {
	txn := cmd.GetTxn()
	txn.Conditions = append(txn.Conditions, &statepb.Condition{Test: statepb.Condition_KEY_AT, Name: key, Revision: revision})
	return cmd
}

// DeleteMark returns the command that deletes a key.
func DeleteMark(key string) *statepb.Command {
	return &statepb.Command{Op: &statepb.Command_Txn{Txn: &statepb.Txn{Then: []*statepb.Op{{Kind: statepb.Op_DELETE, Key: key}}}}}
}

// ListsPeer reports whether the agreed list has a peer with this name.
func (m *Machine) ListsPeer(name string) bool { return hasName(m.cluster.Peers, name) }

package state

import (
	"strings"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// FormerPrefix begins the keys of the journals that a reshard has replaced. They only borrow their
// room: a node whose write the quota refuses deletes them, and writes again. That takes an ordinary
// command, and so no feature level.
const FormerPrefix = "kith/former-journals/"

// RestoringPrefix has a key for each set whose former journals are its only ones, because a restore
// is unfinished. While one exists, no former journals give way.
const RestoringPrefix = FormerPrefix + "restoring/"

// HasKeys reports whether any key begins with prefix.
func (m *Machine) HasKeys(prefix string) bool {
	for range m.Range(prefix, "") {
		return true
	}
	return false
}

// Displaces reports whether a command may take the room of the keys under FormerPrefix. A
// transaction that names one of them may not.
func Displaces(cmd *statepb.Command) bool {
	for _, op := range cmd.GetTxn().GetThen() {
		if strings.HasPrefix(op.Key, FormerPrefix) {
			return false
		}
	}
	return cmd.GetTxn() != nil
}

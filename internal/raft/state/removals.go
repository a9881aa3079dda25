package state

import (
	"encoding/json"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// RemovalPrefix and a node's name are the key of that node's Removal. To the state machine it is an
// ordinary key, so it needs no feature level.
const RemovalPrefix = "kith/removals/"

// Removal announces that a node's own peers list omits voters, and that their removal waits.
type Removal struct {
	// Leaving are the omitted peers. The leader moves their votes to other members (S6).
	Leaving []string `json:"leaving,omitempty"`
	// Voters are the voters from before that swap, which still count against a wrong list (S18).
	Voters []string `json:"voters"`
	// Withdrawn means that the list was corrected. The key then expires.
	Withdrawn bool `json:"withdrawn,omitempty"`
}

// withdrawnTTL is how long the former voters count after a list was corrected. It covers the next
// run of configuration management, which may repeat the mistake.
const withdrawnTTL = time.Hour

// Removals returns the announced removals, by the name of the announcing node. It skips values that
// it cannot decode.
func (m *Machine) Removals() map[string]Removal {
	all := make(map[string]Removal)
	for item := range m.Range(RemovalPrefix, "") {
		var r Removal
		if json.Unmarshal(item.Value, &r) == nil {
			all[strings.TrimPrefix(item.Key, RemovalPrefix)] = r
		}
	}
	return all
}

// SetRemoval returns the command that stores a node's announcement, also at a full quota.
func SetRemoval(node string, r Removal) *statepb.Command {
	set := &statepb.Op{Kind: statepb.Op_SET, Key: RemovalPrefix + node}
	set.Value, _ = json.Marshal(r) // only names
	if r.Withdrawn {
		set.TtlMs = uint64(withdrawnTTL.Milliseconds())
	}
	return unconditional(&statepb.Op{Kind: statepb.Op_GET, Key: borrowKey}, set)
}

// DeleteRemoval returns the command that deletes a node's announcement.
func DeleteRemoval(node string) *statepb.Command {
	return unconditional(&statepb.Op{Kind: statepb.Op_DELETE, Key: RemovalPrefix + node})
}

func unconditional(ops ...*statepb.Op) *statepb.Command {
	return &statepb.Command{Op: &statepb.Command_Txn{Txn: &statepb.Txn{Then: ops}}}
}

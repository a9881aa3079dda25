package record

import (
	"encoding/json"
	"strconv"
	"strings"

	"github.com/kith-go/kith/internal/raft/state"
)

// Owner is the data of a slot in a shard's lock. The owner writes it once the shard has started, or
// is slow to load.
type Owner struct {
	Since    Instant `json:"since"`
	Draining uint64  `json:"draining,omitempty"` // the agreed time at which the drain began
	Loading  bool    `json:"loading,omitempty"`  // the shard has not loaded in time
}

// DecodeOwner returns the record of a slot in a lock, or the zero record if it has none.
func DecodeOwner(s *state.Slot) (r Owner) {
	if len(s.Data) == 0 || json.Unmarshal(s.Data, &r) != nil {
		return Owner{}
	}
	return r
}

// WorkerOf returns the ID of the worker that has a slot in a shard's lock. It is the number at the
// end of the slot's member name.
func WorkerOf(s *state.Slot) uint64 {
	id, _ := strconv.ParseUint(s.Member[strings.LastIndexByte(s.Member, '#')+1:], 10, 64)
	return id
}

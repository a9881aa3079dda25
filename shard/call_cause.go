package shard

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// whyUnserved returns what the workers report about a shard for which a call has waited in vain, or
// "". Many calls can ask at once, so it decodes less than Status does.
func (s *Set) whyUnserved(index int) (cause string) {
	var workers []*state.Slot
	var holder *state.Slot
	_ = s.manager.replica.View(func(m *state.Machine) {
		group, _ := m.Queue(statepb.QueueName_GROUP, s.group)
		workers, holder = slices.Clone(group.Slots), head(m, statepb.QueueName_LOCK, s.lock(index))
	})

	var blocked string
	for _, slot := range workers {
		if !needsAttention(slot) {
			continue
		}
		if l := ledgerOf(slot); l.isQuarantined(index) {
			return "the shard is in quarantine: " + l.find(index).Quarantine.Cause
		}

		w := decodeWorker(slot)
		if text, ok := strings.CutPrefix(w.Error, failurePrefix(index)); ok {
			cause = fmt.Sprintf("its function has failed on %s: %s", w.Node, text)
		} else if w.Failed.has(index) && cause == "" {
			cause = fmt.Sprintf("its function has failed on %s, where the last error is that of %s", w.Node, w.Error)
		}
		if holder == nil {
			blocked = cmp.Or(blocked, w.Blocked)
		}
	}
	return cmp.Or(cause, blocked)
}

// ledgerOf returns the ledger of the plan in a worker's slot, an empty one if there is none.
func ledgerOf(slot *state.Slot) ledger {
	var p struct {
		Ledger ledger `json:"ledger"`
	}
	_, line, _ := bytes.Cut(slot.Data, []byte("\n"))
	_ = json.Unmarshal(line, &p)
	return p.Ledger
}

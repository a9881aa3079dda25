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
	"github.com/kith-go/kith/shard/internal/record"
	"github.com/kith-go/kith/shard/internal/rules"
)

// whyUnserved returns the workers' explanation of why a shard takes no calls, or "". It is used
// after a call has given up waiting. Many calls can give up at once, so it decodes less than Status
// does.
func (s *Set) whyUnserved(index int) (cause string) {
	var workers []*state.Slot
	var holder *state.Slot
	_ = s.manager.replica.View(func(m *state.Machine) {
		group, _ := m.Queue(statepb.QueueName_GROUP, s.group)
		workers, holder = slices.Clone(group.Slots), head(m, statepb.QueueName_LOCK, s.lock(index))
	})

	var blocked string
	for _, slot := range workers {
		if !record.NeedsAttention(slot) {
			continue
		}
		if l := ledgerOf(slot); l.IsQuarantined(index) {
			return "the shard is in quarantine: " + l.Find(index).Quarantine.Cause
		}

		w := record.DecodeWorker(slot)
		if text, ok := strings.CutPrefix(w.Error, rules.FailurePrefix(index)); ok {
			cause = fmt.Sprintf("its function has failed on %s: %s", w.Node, text)
		} else if w.Failed.Has(index) && cause == "" {
			cause = fmt.Sprintf("its function has failed on %s, where the last error is that of %s", w.Node, w.Error)
		}
		if holder == nil {
			blocked = cmp.Or(blocked, w.Blocked)
		}
	}
	return cmp.Or(cause, blocked)
}

// ledgerOf returns the ledger of the plan in a worker's slot, or an empty ledger if the slot has no
// plan.
func ledgerOf(slot *state.Slot) record.Ledger {
	var p struct {
		Ledger record.Ledger `json:"ledger"`
	}
	_, line, _ := bytes.Cut(slot.Data, []byte("\n"))
	_ = json.Unmarshal(line, &p)
	return p.Ledger
}

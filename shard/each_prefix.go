package shard

import (
	"fmt"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/shard/internal/record"
)

// Workers of Each with different prefixes would divide the shards, and each would skip its keys in
// the shards of the others. So the first worker that states a prefix decides. A worker that states
// none agrees with all.

// hasOtherKeys reports whether a worker runs the keys of another prefix than s.
func (s *Set) hasOtherKeys(worker *state.Slot) bool {
	if s.keys == "" {
		return false
	}
	keys := record.DecodeWorker(worker).Keys
	return keys != "" && keys != s.keys
}

// checkKeys returns an error if the worker that decides has another prefix than s, and stays.
func (s *Set) checkKeys(workers []*state.Slot) error {
	if s.keys == "" {
		return nil
	}

	for _, slot := range workers {
		switch first := record.DecodeWorker(slot); {
		case first.Keys == "":
		case first.Keys == s.keys || first.Leaving:
			return nil
		default:
			return fmt.Errorf("%w: this call has the prefix %s, but %s runs the prefix %s under the same name; "+
				"choose another name, or stop those workers first", ErrInvalid, s.keys, first.Node, first.Keys)
		}
	}
	return nil
}

// checkRunningKeys is checkKeys before the worker joins. The planner would otherwise move shards to
// a worker that is about to fail, each time that its program restarts.
func (w *worker) checkRunningKeys() error {
	check := func() (err error) {
		w.replica.View(func(m *state.Machine) {
			if q, ok := m.Queue(statepb.QueueName_GROUP, w.set.group); ok {
				err = w.set.checkKeys(q.Slots)
			}
		})
		return err
	}

	if check() == nil {
		return nil
	}
	if err := w.replica.Barrier(w.ctx); err != nil { // this node's copy may be old
		return err
	}
	return check()
}

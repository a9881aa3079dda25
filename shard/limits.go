package shard

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/shard/internal/record"
)

const (
	// Approximate upper bounds, in bytes, for: an owner record; a worker's ID in a member name; a
	// worker record without its failures; and a plan's entry for a worker, without the name.
	ownerBytes, idBytes, recordBytes, planWorkerBytes = 24, 10, 256, 36

	// quotaCheck is how often an idle worker looks at the quota.
	quotaCheck = 4 * time.Second
	// tightPause is about how long a worker stays out of its successor slots after the quota was
	// almost used up.
	tightPause = 10 * time.Second
)

// reserve returns the part of the quota of locks that shards leave to sessions and other locks.
func reserve(u state.Usage) int64 { return min(u.OtherQuota/8, 1<<20) }

// isFull reports whether the quota may have no room for another owner, or for a plan.
func isFull(u state.Usage) bool { return u.OtherQuota-u.Other < reserve(u)/8 }

// planBytes returns about how large the slot with the plan is. node is a typical name of a node.
func planBytes(count, workers int, node string) int {
	digits := max(len(strconv.Itoa(workers)), 2) // -1 has two characters
	return 2*(digits+1)*count + workers*(planWorkerBytes+len(node)) + 2*recordBytes
}

// setBytes returns about how much of the quota a set uses when each shard has an owner and a
// successor.
func setBytes(name string, count, workers int, node string) int64 {
	member := len(node) + idBytes
	lock := state.QueueBytes(len(state.ShardLock(name, count)), 2, 2*member+ownerBytes)
	group := state.QueueBytes(len(state.ShardPrefix+name), workers, workers*(member+recordBytes)+planBytes(count, workers, node))
	return int64(count)*lock + group
}

// CheckLimits returns the error with which [Set.Run] would refuse a new worker because the limits of
// the cluster have no room for the set: kv.ErrQuota or kv.ErrTooLarge, with the limit to raise. It
// does not block: it reads this node's copy of the state. Other errors are [ErrInvalid], and the
// reason why the node has no state.
func (s *Set) CheckLimits() error {
	refusal := s.invalid
	if refusal == nil {
		if err := s.manager.replica.View(func(m *state.Machine) { refusal = s.checkLimits(m, 0) }); err != nil {
			refusal = err
		}
	}
	return notDone("run shards", s.name, refusal)
}

// checkLimits returns an error if the limits of the cluster have no room for a set that starts, or
// if the plan has no room for another worker. id is the worker's token in the group, or 0 before the
// worker has joined.
func (s *Set) checkLimits(m *state.Machine, id uint64) error {
	node := s.manager.queues.Name()
	group, _ := m.Queue(statepb.QueueName_GROUP, s.group)

	workers := len(group.Slots) + 1
	if position, ok := group.Find(id); ok {
		workers = position + 1
	}
	if size, limit := planBytes(s.count, workers, node), m.Limits().GetValueBytes(); uint64(size) > limit {
		return &outcome.Error{
			Err: fmt.Errorf("%w: the plan for %s and %s needs %d bytes, the limit value_bytes is %d",
				outcome.ErrTooLarge, phrase.Count(s.count, "shard"), phrase.Count(workers, "worker"), size, limit),
			Hint: raiseValueLimit(size),
		}
	}

	if s.usedBytes(m) > 0 { // the set already runs, and another worker can only help
		return nil
	}

	usage, needed := m.UsageFor(s.client), setBytes(s.name, s.count, workers, node)
	room, others := usage.OtherQuota-reserve(usage), usage.Other-group.Size()
	if others+s.manager.sizes.total(m)+needed <= room { // a cheap upper bound; promisedBytes reads every lock
		return nil
	}

	others += s.manager.promisedBytes(m, group)
	if free := room - others; needed > free {
		const mebibyte = 1 << 20
		enough := state.StateBytesFor(others+needed+mebibyte)/mebibyte + 1
		return &outcome.Error{
			Err: fmt.Errorf("%w: the locks of %s need %s, and their part of state_bytes has %s left",
				outcome.ErrQuota, phrase.Count(s.count, "shard"), phrase.Size(needed), phrase.Size(max(free, 0))),
			Hint: fmt.Sprintf("use fewer shards, or raise the limit: kith limits state_bytes=%dMiB", enough),
		}
	}
	return nil
}

func raiseValueLimit(size int) string {
	return fmt.Sprintf("use fewer shards, or raise the limit: kith limits value_bytes=%dKiB", 2*size>>10+1)
}

// usedBytes returns how much of the quota the locks of the set use.
func (s *Set) usedBytes(m *state.Machine) (size int64) {
	for q := range m.Queues(statepb.QueueName_LOCK, s.group+"/", "") {
		if set, _, _ := state.ShardOfLock(q.Name); set == s.name {
			size += q.Size()
		}
	}
	return size
}

// promisedBytes returns how much more of the quota the older sets will need. A set is older if its
// first worker joined before the first worker in group. So if two sets start together, the older set
// gets the room.
func (m *Manager) promisedBytes(machine *state.Machine, group state.Queue) (size int64) {
	for q := range machine.Queues(statepb.QueueName_GROUP, state.ShardPrefix, "") {
		if len(group.Slots) > 0 && q.Slots[0].Token >= group.Slots[0].Token {
			continue
		}

		first := record.DecodeWorker(q.Slots[0])
		if set := m.Set(strings.TrimPrefix(q.Name, state.ShardPrefix), first.Count); set.invalid == nil {
			size += max(setBytes(set.name, set.count, len(q.Slots), first.Node)-q.Size()-set.usedBytes(machine), 0)
		}
	}
	return size
}

// quota is the state of a localMember that concerns the quota of locks.
type quota struct {
	tight    bool      // see checkQuota
	tightEnd time.Time // tight stays set at least until this time
	due      time.Time // when watchQuota checks next
}

// checkQuota makes this worker leave the queues in which it is the successor when the quota is
// almost used up: sessions and the owners of shards need the space more. The worker re-enters those
// queues only if all its slots fit, and only after a random pause, so that the workers do not
// overrun the quota together.
func (m *localMember) checkQuota(u state.Usage) {
	free := u.OtherQuota - u.Other
	slot := state.QueueBytes(0, 1, len(m.set.manager.queues.Name())+idBytes) - state.QueueBytes(0, 0, 0)

	switch q := &m.quota; {
	case !q.tight && free < reserve(u)/2:
		q.tight, q.tightEnd = true, time.Now().Add(retry.Jitter(tightPause))
		m.markParts()
	case q.tight && time.Now().After(q.tightEnd) && free >= reserve(u)+int64(len(m.parts)-m.owned)*slot:
		q.tight = false
		m.markParts()
	}
}

// watchQuota calls checkQuota from time to time.
func (m *localMember) watchQuota() (wake time.Time) {
	if passed(m.quota.due) {
		var usage state.Usage
		if m.replica.View(func(machine *state.Machine) { usage = machine.UsageFor(m.set.client) }) == nil {
			m.checkQuota(usage)
		}
		m.quota.due = time.Now().Add(quotaCheck)
	}
	return m.quota.due
}

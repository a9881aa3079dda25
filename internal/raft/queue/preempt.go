package queue

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"time"

	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/draining"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

const (
	// MinPreemption is the shortest Preemption.After, and the interval of the checks for readiness.
	MinPreemption = time.Second
	// maxDoubled limits the doubling of Preemption.After.
	maxDoubled = time.Hour
	// minMemory is the least time for which the cluster remembers a member's attempts. It forgets them
	// when the member has led for that long.
	minMemory = 10 * time.Minute
	// warnAfter is the number of attempts after which a member logs why it waits.
	warnAfter = 2
	// stepTimeout limits a check for readiness together with the commands that follow it.
	stepTimeout = 5 * time.Second

	// withoutPID is the precedence of a member whose node has no PID. It sorts after all PIDs.
	withoutPID = 1 << 32
)

// Preemption lets a member of a group revoke a leader that is ahead of it and has a higher PID. The
// zero value never does.
type Preemption struct {
	// After is how long the node must have been ready. Each earlier attempt doubles it.
	After time.Duration
	// Ready returns nil if the node is ready. It blocks until ctx ends at most.
	Ready func(ctx context.Context) error
	// Log gets a warning if earlier attempts delay the member.
	Log *slog.Logger
}

// OrderByPID makes r a request to join a group that has the given number of leaders, and orders its
// waiting members by PID. pid is 0 for a node without a PID. Such a node never preempts.
func (r *Request) OrderByPID(leaders uint64, pid uint32, p Preemption) {
	r.Limit, r.Precedence = leaders, withoutPID
	if pid != 0 {
		r.Precedence, r.preemption = uint64(pid), p
	}
}

// preemptor revokes the leaders that a slot outranks. A leader keeps its position until it has left
// (S13), so a wrong decision costs one change of leader, and never safety.
type preemptor struct {
	Preemption
	slot    *Slot
	key     string // counts the attempts of this PID in this group
	counted bool   // this slot has recorded an attempt
	victim  uint64 // at the previous step
}

// standing is what a preemptor sees in the state.
type standing struct {
	waits    bool   // the slot is in the queue, and does not lead
	outranks bool   // a leader ahead of it has a higher PID
	drains   bool   // its node drains
	victim   uint64 // the token of the leader to revoke; 0 if it is another slot's turn
	attempts int
}

// preempt runs until the slot has led for a while, or its context ends.
func (s *Slot) preempt(preemption Preemption, pid uint64) {
	key := fmt.Sprintf("kith/preempted/%.100s/%d", s.name.name, pid) // a long name must fit, too
	p := &preemptor{Preemption: preemption, slot: s, key: key}

	attempts := p.look().attempts
	if attempts > 0 { // a member that keeps restarting must not outlast the memory of its attempts
		p.record(s.ctx, attempts)
	}
	if attempts >= warnAfter {
		p.Log.Warn("earlier attempts delay this member's preemption", "group", s.name.name,
			"attempts", attempts, "delay", p.delay(attempts), "remedy", "kith rm "+key)
	}

	p.awaitLead(s.ctx)
	if p.look().attempts > 0 && wakeup.Sleep(s.ctx, minMemory) {
		p.write(s.ctx, &statepb.Op{Kind: statepb.Op_DELETE, Key: key}) // if that fails, the key expires
	}
}

// awaitLead preempts until the slot leads behind no higher PID, or ctx ends.
func (p *preemptor) awaitLead(ctx context.Context) {
	r := p.slot.manager.replica
	changed, cancel := replica.SubscribeName(r, p.slot.name.name)
	defer cancel()

	var readySince time.Time // zero while the node is not known to be ready
	for now := p.look(); now.waits || now.outranks; now = p.look() {
		if !now.outranks {
			readySince = time.Time{}
			if _, err := replica.Wait(ctx, r, changed); err != nil {
				return
			}
			continue
		}

		if now.drains {
			readySince = time.Time{}
		} else {
			readySince = p.step(ctx, readySince)
		}
		if !wakeup.Sleep(ctx, MinPreemption) {
			return
		}
	}
}

// step checks that the node is ready, revokes a leader if that is due, and returns the new readySince.
func (p *preemptor) step(ctx context.Context, readySince time.Time) time.Time {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()

	if p.Ready(ctx) != nil {
		return time.Time{}
	}
	if readySince.IsZero() {
		readySince = time.Now()
	}

	// A revoked leader is missing for a moment before it joins again, and then it may be its turn. So
	// act only on what two steps have seen.
	now, previous := p.look(), p.victim
	p.victim = now.victim
	if now.victim == 0 || now.victim != previous || time.Since(readySince) < p.delay(now.attempts) {
		return readySince
	}

	if !now.waits && p.counted || p.record(ctx, now.attempts+1) { // moving up among the leaders is one attempt
		p.counted = true
		_ = p.slot.manager.Revoke(ctx, p.slot.queue(), now.victim) // after a failure, another attempt follows
	}
	return readySince
}

// delay returns how long the node must be ready after a number of attempts.
func (p *preemptor) delay(attempts int) time.Duration {
	return retry.Backoff{Min: p.After, Max: max(p.After, maxDoubled)}.After(attempts + 1)
}

// record stores the number of attempts, and reports whether that has succeeded.
func (p *preemptor) record(ctx context.Context, attempts int) bool {
	return p.write(ctx, &statepb.Op{
		Kind:  statepb.Op_SET,
		Key:   p.key,
		Value: strconv.AppendInt(nil, int64(attempts), 10),
		TtlMs: uint64(max(minMemory.Milliseconds(), 4*p.delay(attempts).Milliseconds())),
	})
}

func (p *preemptor) write(ctx context.Context, op *statepb.Op) bool {
	r, err := p.slot.manager.propose(ctx, &statepb.Command{Op: &statepb.Command_Txn{Txn: &statepb.Txn{Then: []*statepb.Op{op}}}})
	return err == nil && r.Code == statepb.Result_OK
}

func (p *preemptor) look() (now standing) {
	_ = p.slot.manager.replica.View(func(m *state.Machine) { // without a state, the slot is about to end
		item, _ := m.Get(p.key)
		now.attempts, _ = strconv.Atoi(string(item.Value)) // 0 without the key

		q, _ := m.Queue(p.slot.name.kind, p.slot.name.name)
		position, found := q.Find(p.slot.token)
		if !found {
			return
		}

		members := make([]contender, len(q.Slots))
		for i, s := range q.Slots {
			members[i] = contender{pid: s.Precedence % draining.Demotion, revoked: s.Revoked, drains: !draining.IsFitSession(m, s.Session)}
		}
		leaders := q.Holding()

		now.waits, now.drains = position >= leaders, members[position].drains
		now.outranks = outranked(members, leaders, position) >= 0
		if victim := victimOf(members, leaders, position); victim >= 0 && uint64(leaders) <= q.Slots[position].Limit {
			now.victim = q.Slots[victim].Token
		}
	})
	return now
}

// contender is a member of a group with ByPID.
type contender struct {
	pid             uint64
	revoked, drains bool
}

// outranked returns the position of the leader with the lowest PID among those that are ahead of a
// member and have a higher PID. It returns -1 if there is none.
func outranked(members []contender, leaders, position int) int {
	found := -1
	for i, leader := range members[:min(position, leaders)] {
		if leader.pid > members[position].pid && (found < 0 || leader.pid < members[found].pid) {
			found = i
		}
	}
	return found
}

// victimOf returns the position of the leader that the member at a position may revoke now, or -1.
//
// A member can only move to the end of the leaders, so each leader that is ahead of a lower PID must
// stop once. If the lowest of them stops first, they return in order, and none stops twice. For the
// same reason, waiting members act before leaders do. Only one leader stops at a time.
func victimOf(members []contender, leaders, position int) int {
	if slices.ContainsFunc(members[:leaders], func(c contender) bool { return c.revoked }) {
		return -1
	}

	actor := -1
	for i := range min(leaders+1, len(members)) { // only the first waiting member would get the position
		if !members[i].drains && outranked(members, leaders, i) >= 0 && (actor < 0 || i == leaders || members[i].pid < members[actor].pid) {
			actor = i
		}
	}
	if actor != position {
		return -1
	}
	return outranked(members, leaders, position)
}

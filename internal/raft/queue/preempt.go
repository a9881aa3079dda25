package queue

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"time"

	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/base/wakeup"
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

// Preemption lets a waiting member of a group revoke a leader with a higher PID. The zero value
// never does.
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

// preemptor revokes a leader for a waiting slot. The leader keeps its position until it has left
// (S13), so a wrong decision costs one change of leader, and never safety.
type preemptor struct {
	Preemption
	slot *Slot
	key  string // counts the attempts of this PID in this group
}

// standing is what a preemptor sees in the state.
type standing struct {
	waits    bool   // the slot is in the queue, and does not lead
	outranks bool   // a leader has a higher PID
	victim   uint64 // the token of the leader to revoke; 0 if another slot would replace that leader
	attempts int
}

// preempt runs until the slot has led for a while, or its context ends.
func (s *Slot) preempt(preemption Preemption, pid uint64) {
	key := fmt.Sprintf("kith/preempted/%.100s/%d", s.name.name, pid) // a long name must fit, too
	p := &preemptor{preemption, s, key}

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

// awaitLead preempts until the slot leads, or ctx ends.
func (p *preemptor) awaitLead(ctx context.Context) {
	r := p.slot.manager.replica
	changed, cancel := replica.SubscribeName(r, p.slot.name.name)
	defer cancel()

	var readySince time.Time // zero while the node is not known to be ready
	for now := p.look(); now.waits; now = p.look() {
		if !now.outranks {
			readySince = time.Time{}
			if _, err := replica.Wait(ctx, r, changed); err != nil {
				return
			}
			continue
		}

		readySince = p.step(ctx, readySince)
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
		return time.Now()
	}

	now := p.look()
	if now.victim != 0 && time.Since(readySince) >= p.delay(now.attempts) && p.record(ctx, now.attempts+1) {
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
		if now.waits = found && position >= q.Holding(); !now.waits {
			return
		}

		own, leaders := q.Slots[position], q.Slots[:q.Holding()]
		last := slices.MaxFunc(leaders, func(a, b *state.Slot) int { return cmp.Compare(a.Precedence, b.Precedence) })
		now.outranks = last.Precedence > own.Precedence

		// Only one leader stops at a time, and only for the member that then gets its position.
		isNext := position == len(leaders) && uint64(len(leaders)) <= own.Limit
		if now.outranks && isNext && !slices.ContainsFunc(leaders, func(s *state.Slot) bool { return s.Revoked }) {
			now.victim = last.Token
		}
	})
	return now
}

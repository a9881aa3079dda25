package draining

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kithtype"
)

// Demotion is added to the precedence of a member that joins a group with ByPID while its node
// drains. It then waits behind all fit members, including those without a PID.
const Demotion = 1 << 33

// waitersTime is how long the draining members that wait in a group may take to give way. One that
// stays, as after a plain Join, keeps the leader in place: it would be the next leader, and no better.
const waitersTime = 10 * time.Second

// Member is a member of a group that gives way to fit members: its owner leaves the group, and joins
// it again at the end. It follows the drain of the node that owns its session, or has opened it for
// a client. That need not be Node.
type Member struct {
	Replica replica.Replica
	Node    *Node
	Group   string
	Token   uint64
	Leaders int // how many members of the group work
}

// turn says when a member must give way.
type turn uint8

const (
	never turn = iota
	later      // after the waiting members that drain
	now
)

// turnOf returns the turn of the draining member at a position. fit has an element for each member.
//
// Waiters move first, which costs nothing, so that a fit member is next. Then one leader stops for
// each of these spares, the first leader first. Without a spare, only the primary moves: it trades
// places with a fit leader.
func turnOf(fit []bool, position, leaders int) turn {
	if position >= leaders {
		if slices.Contains(fit[position+1:], true) {
			return now
		}
		return never
	}

	leading := fit[:min(leaders, len(fit))]
	waiting := fit[len(leading):]
	next := waiting
	if i := slices.Index(waiting, false); i >= 0 {
		next = waiting[:i]
	}

	switch rank := position - countFit(fit[:position]); {
	case rank < len(next):
		return now
	case rank < countFit(waiting):
		return later
	case position == 0 && slices.Contains(leading, true):
		return now
	}
	return never
}

func countFit(fit []bool) (n int) {
	for _, is := range fit {
		if is {
			n++
		}
	}
	return n
}

// view is what a member sees in the state.
type view struct {
	turn          turn
	drains, leads bool
}

// look returns the member's view. drains reports whether the member's own node drains.
func (g Member) look(m *state.Machine, drains func(node string) bool) view {
	q, _ := m.Queue(statepb.QueueName_GROUP, g.Group)
	position, found := q.Find(g.Token)
	if !found {
		return view{}
	}

	own, _ := m.SessionOwner(q.Slots[position].Session)
	if !drains(own) {
		if q.Slots[position].Precedence >= Demotion && position >= q.Holding() {
			return view{turn: now} // it gets its PID back
		}
		return view{}
	}

	fit := make([]bool, len(q.Slots))
	for i, s := range q.Slots {
		node, _ := m.SessionOwner(s.Session)
		fit[i] = node != own && IsFit(m, node) && (!s.Revoked || i < position)
	}

	leaders := min(g.Leaders, q.Holding())
	return view{turn: turnOf(fit, position, leaders), drains: true, leads: position < leaders}
}

// AwaitTurn blocks until the member must give way, or ctx ends, and reports whether it must. While
// no node drains, it only waits.
func (g Member) AwaitTurn(ctx context.Context) bool {
	var members <-chan uint64 // nil until the member's node has drained
	for {
		_, changed := g.Node.Status()
		var v view
		_ = g.Replica.View(func(m *state.Machine) { // without a state, the membership is about to end
			v = g.look(m, func(node string) bool { return !IsFit(m, node) }) // the others must know before it moves
		})

		switch {
		case v.turn == now:
			return true
		case v.drains && members == nil:
			var cancel func()
			members, cancel = replica.SubscribeName(g.Replica, g.Group)
			defer cancel()
			continue
		}

		select {
		case <-changed:
		case <-members:
		case <-ctx.Done():
			return false
		}
	}
}

// Work is the member's [Work]: a leader counts while it has yet to give way, or to stop.
func (g Member) Work(d kithtype.Drain) []string {
	var v view
	_ = g.Replica.View(func(m *state.Machine) { // without a state, nothing leads
		v = g.look(m, func(node string) bool { return node == d.Node })
	})

	if v.leads && (v.turn == now || v.turn == later && time.Since(d.Since) < waitersTime) {
		return []string{fmt.Sprintf("the leader of group %q", g.Group)}
	}
	return nil
}

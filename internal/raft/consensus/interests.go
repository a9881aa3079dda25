package consensus

import (
	"slices"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus/feed"
	"github.com/kith-go/kith/internal/raft/state"
)

// A paced node announces its interests to the leader: the names that have subscribers in its
// notifier. The leader sends changes below these names without delay. The node announces a new name
// immediately, and withdraws unused names every few seconds, so that acquiring the same lock again
// costs no frame.

// withdrawTicks is the interval between checks for names that no longer have subscribers.
const withdrawTicks = 5 * retryTicks

// announced is what this node has told the leader. It belongs to the Raft loop.
type announced struct {
	names   map[string]bool // nil if the leader has to be told all of them
	pending []string        // not sent yet
	checked uint64          // tick
}

// subscribed is called by the notifier for a name that had no subscriber.
func (c *core) subscribed(name string) {
	if !c.announces.Load() {
		return
	}

	c.inbox.do(func() {
		if a := &c.announced; a.names != nil && !a.names[name] && !a.names[""] {
			a.names[name] = true
			a.pending = append(a.pending, name)
		}
	})
}

// announceInterests sends the leader the names that it does not know yet, if this node is connected
// to it.
func (c *core) announceInterests(connected bool) {
	a := &c.announced
	if !c.announces.Load() {
		*a = announced{}
		return
	}

	if a.names != nil && c.tick-a.checked >= withdrawTicks {
		a.checked = c.tick
		if a.names[""] || len(a.names) != c.cfg.Notifier.Count() {
			a.names = nil
		}
	}

	replace := a.names == nil || len(a.names) > feed.MaxInterests
	if !replace && len(a.pending) == 0 || !connected {
		return
	}
	if replace {
		*a = announced{names: make(map[string]bool), pending: c.cfg.Notifier.Names(), checked: c.tick}
		if len(a.pending) > feed.MaxInterests {
			a.pending = []string{""}
		}
		for _, name := range a.pending {
			a.names[name] = true
		}
	}

	if !c.driver.sendToLeader(link.KindInterests, feed.EncodeInterests(replace, a.pending)) {
		a.names = nil
	}
	a.pending = nil
}

// canPropose reports whether another node leads, and this node has a connection for sending it
// proposals.
func (m *member) canPropose() bool {
	to := m.peer(m.lead)
	return to != nil && to.pipes.Load() != nil && to.pipes.Load().bulk.Up()
}

// interests holds another node's subscriptions to leader.interested, as cancel functions.
type interests []func()

func (i *interests) clear() {
	for _, cancel := range *i {
		cancel()
	}
	*i = nil
}

// takeInterests records the interests of a member or an observer.
func (l *leader) takeInterests(from uint64, replace bool, names []string) {
	var all *interests
	if f := l.feeds[from]; f != nil {
		all = &f.interests
	} else if p := l.follower(from); p != nil {
		all = &p.interests
	} else {
		return
	}

	if len(*all)+len(names) > 2*feed.MaxInterests {
		replace, names = true, []string{""}
	}
	if replace {
		all.clear()
	}

	hurry := func() { l.hurry(from, l.applied) }
	for _, name := range slices.DeleteFunc(names, isInternalKey) {
		*all = append(*all, l.interested.ListenBelow(name, hurry))
	}
	hurry() // the change may have happened before the interest arrived
}

func isInternalKey(name string) bool { return name == ClusterKey || name == ObserversKey }

// hurryCallers sends the applied entries at once to the nodes whose callers wait for them.
func (l *leader) hurryCallers(changes []state.Change) {
	for _, node := range l.proposing {
		l.hurry(node, l.applied)
	}
	l.proposing = l.proposing[:0]

	if len(changes) > 0 {
		l.interested.Notify(changes)
	}
}

// appendProposing appends the nodes that wait for these answers.
func (l *leader) appendProposing(nodes []uint64, answers []state.Answer) []uint64 {
	for i, a := range answers {
		switch {
		case a.Registration != nil:
			nodes = append(nodes, a.Registration.GetMember())
		case i == 0 || a.Proposer != answers[i-1].Proposer:
			nodes = append(nodes, l.machine.ProposingNode(a.Proposer))
		}
	}
	return nodes
}

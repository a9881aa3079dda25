package consensus

import (
	"cmp"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/raft/consensus/store"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/raft/consensus/verdict"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// Nodes that do not vote are off the path of a write. They take no part in read rounds. Observers,
// and learners beyond a few spare ones, are also paced: they get what was committed together, every
// few ticks, unless one of their callers waits for it. That is so for the entries with their own
// proposals, for those up to a read index, and for changes that they are interested in
// (interests.go).
//
// Raft makes an append for each learner and entry. Those to a paced learner are held and merged.

const (
	// spareLearners is how many learners that answer get every entry at once, so that they can take
	// a vote without delay.
	spareLearners = 4
	// pacedPerTick is the number of paced nodes for each of which the interval grows by a tick.
	pacedPerTick = 64
)

// pace is how entries are sent to a learner. It belongs to the Raft loop.
type pace struct {
	held     *pb.Message // an append that was not sent yet
	heldSize int64
	// commit is the highest index that it can know to be committed from the appends that were sent,
	// and needs the highest that one of its callers waits for.
	commit, needs uint64
	heartbeat     uint64 // tick of the last one, plus 1
}

// choosePaced decides which learners are paced.
func (l *leader) choosePaced() {
	var learners []*follower
	if len(l.conf.GetLearners()) > spareLearners {
		// The planner uses the same order.
		byPID := func(a, b *statepb.Member) int { return cmp.Compare(a.GetPid(), b.GetPid()) }
		for _, mb := range slices.SortedStableFunc(slices.Values(l.machine.Cluster().GetMembers()), byPID) {
			if p := l.follower(mb.GetRaftId()); p != nil && !l.votes(mb.GetRaftId()) {
				learners = append(learners, p)
			}
		}
	}

	if len(learners) == 0 && l.pacedLearners == 0 {
		return
	}

	paced, spare := make(map[*follower]bool), 0
	for _, p := range learners {
		switch {
		case spare >= spareLearners && p.feature >= state.ObserverFeature:
			// Members of a lower level announce no interests.
			paced[p] = true
		case p.Verdict >= verdict.Lags && !l.settling.isStopping(p.peer):
			spare++
		}
	}
	l.setPaced(paced)
}

func (l *leader) setPaced(paced map[*follower]bool) {
	l.pacedLearners = len(paced)
	for _, f := range l.followers {
		if f.paced = paced[f]; !f.paced {
			l.sendHeld(f)
		}
	}
}

// paces reports whether any node gets its entries in batches.
func (l *leader) paces() bool { return l.pacedLearners+len(l.feeds) > 0 }

// isPaced reports whether this node leads and paces a member.
func (m *member) isPaced(id uint64) bool {
	return m.leader != nil && m.leader.followers[id] != nil && m.leader.followers[id].paced
}

// skipsHeartbeat reports whether a heartbeat is not sent, because its receiver does not vote and
// has had one recently. Raft sends one to all members for each read round.
func (l *leader) skipsHeartbeat(to *follower) bool {
	if l.votes(to.GetRaftId()) {
		return false
	}

	interval := uint64(1)
	if to.paced {
		interval = timeouts.Ticks(timeouts.PacedHeartbeat)
	}
	if last := to.pace.heartbeat; last != 0 && l.tick+1 < last+interval {
		return true
	}
	to.pace.heartbeat = l.tick + 1
	return false
}

// hold keeps an append to a paced learner, merged with those before it.
func (l *leader) hold(to *follower, app *pb.Message) {
	p := &to.pace
	if held := p.held; held != nil && held.GetTerm() == app.GetTerm() && lastOf(held) == app.GetIndex() {
		held.Entries, held.Commit = append(held.Entries, app.GetEntries()...), app.Commit
	} else {
		l.sendHeld(to)
		app.Entries = slices.Clip(app.Entries) // they are part of the log
		p.held = app
	}

	for _, e := range app.GetEntries() {
		p.heldSize += store.Size(e)
	}
	if p.commit < p.needs || p.heldSize >= chunkBytes {
		l.sendHeld(to)
	}
}

func lastOf(app *pb.Message) uint64 { return app.GetIndex() + uint64(len(app.GetEntries())) }

func (l *leader) sendHeld(to *follower) {
	p := &to.pace
	if app := p.held; app != nil {
		p.held, p.heldSize, p.commit = nil, 0, min(app.GetCommit(), lastOf(app))
		l.sendAppend(to, app)
	}
}

// hurry sends a member or an observer the entries up to a committed index without delay.
func (l *leader) hurry(node, index uint64) {
	if f := l.feeds[node]; f != nil {
		f.Offer(l.applied)
	} else if p := l.follower(node); p != nil && p.paced && p.pace.commit < index {
		p.pace.needs = max(p.pace.needs, index)
		l.sendHeld(p)
	}
}

// sendPaced sends the paced nodes what they lack, if that is due. It is called on each tick.
func (l *leader) sendPaced() {
	paced := l.pacedLearners + len(l.feeds)
	if paced == 0 || l.tick%uint64(1+paced/pacedPerTick) != 0 {
		return
	}

	for _, f := range l.feeds {
		f.Offer(l.applied)
	}
	if l.pacedLearners > 0 {
		for _, p := range l.followers {
			l.sendHeld(p)
		}
	}
}

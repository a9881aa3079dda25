package consensus

import (
	"cmp"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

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
	// spareLearners is how many learners that answer get every entry at once, so that they can take a
	// vote without delay.
	spareLearners = 4
	// pacedPerTick is the number of paced nodes for each of which the interval grows by a tick.
	pacedPerTick = 64
	// pacedHeartbeatTicks is the time between two heartbeats to a paced learner.
	pacedHeartbeatTicks = electionTicks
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

// choosePaced decides which learners are paced. It is called on the leader.
func (r *Replica) choosePaced() {
	var learners []*member
	if len(r.conf.GetLearners()) > spareLearners {
		byPID := func(a, b *statepb.Member) int { return cmp.Compare(a.GetPid(), b.GetPid()) } // as the planner does
		for _, mb := range slices.SortedStableFunc(slices.Values(r.machine.Cluster().GetMembers()), byPID) {
			if m := r.member(mb.GetRaftId()); m != nil && !r.votes(mb.GetRaftId()) {
				learners = append(learners, m)
			}
		}
	}
	if len(learners) == 0 && r.pacedLearners == 0 {
		return
	}

	paced, spare := make(map[*member]bool), 0
	for _, m := range learners {
		switch {
		case spare >= spareLearners && m.feature >= state.ObserverFeature: // others announce no interests
			paced[m] = true
		case m.contact.connected && r.isActive(m) && !r.isStopping(m):
			spare++
		}
	}
	r.setPaced(paced)
}

func (r *Replica) setPaced(paced map[*member]bool) {
	r.pacedLearners = len(paced)
	for _, m := range *r.members.Load() {
		if m.paced.Swap(paced[m]) && !paced[m] {
			r.sendHeld(m)
		}
	}
}

// skipsHeartbeat reports whether a heartbeat is not sent, because its receiver does not vote and has
// had one recently. Raft sends one to all members for each read round.
func (r *Replica) skipsHeartbeat(to *member) bool {
	if r.votes(to.GetRaftId()) {
		return false
	}

	interval := uint64(1)
	if to.paced.Load() {
		interval = pacedHeartbeatTicks
	}
	if last := to.pace.heartbeat; last != 0 && r.tick+1 < last+interval {
		return true
	}
	to.pace.heartbeat = r.tick + 1
	return false
}

// hold keeps an append to a paced learner, merged with those before it.
func (r *Replica) hold(to *member, app *pb.Message) {
	p := &to.pace
	if held := p.held; held != nil && held.GetTerm() == app.GetTerm() && lastOf(held) == app.GetIndex() {
		held.Entries, held.Commit = append(held.Entries, app.GetEntries()...), app.Commit
	} else {
		r.sendHeld(to)
		app.Entries = slices.Clip(app.Entries) // they are part of the log
		p.held = app
	}

	for _, e := range app.GetEntries() {
		p.heldSize += entrySize(e)
	}
	if p.commit < p.needs || p.heldSize >= chunkBytes {
		r.sendHeld(to)
	}
}

func lastOf(app *pb.Message) uint64 { return app.GetIndex() + uint64(len(app.GetEntries())) }

func (r *Replica) sendHeld(to *member) {
	p := &to.pace
	if app := p.held; app != nil {
		p.held, p.heldSize, p.commit = nil, 0, min(app.GetCommit(), lastOf(app))
		r.sendAppend(to, app)
	}
}

// hurry sends a member or an observer the entries up to a committed index without delay.
func (r *Replica) hurry(node, index uint64) {
	if f := r.served.feeds[node]; f != nil {
		f.offer(r.applied)
	} else if m := r.member(node); m != nil && m.paced.Load() && m.pace.commit < index {
		m.pace.needs = max(m.pace.needs, index)
		r.sendHeld(m)
	}
}

// sendPaced sends the paced nodes what they lack, if that is due. It is called on each tick.
func (r *Replica) sendPaced() {
	paced := r.pacedLearners + len(r.served.feeds)
	if paced == 0 || r.tick%uint64(1+paced/pacedPerTick) != 0 {
		return
	}

	for _, f := range r.served.feeds {
		f.offer(r.applied)
	}
	if r.pacedLearners > 0 {
		for _, m := range *r.members.Load() {
			r.sendHeld(m)
		}
	}
}

package consensus

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/raft/consensus/verdict"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/timeline"
)

// Raft keeps a leader while a majority answers its heartbeats, even if its entries are lost or a
// voter is cut off from it. So the leader compares its links with those that the other
// voters report, and hands over to one that more voters reach. If none is better, nothing moves.

// moveCost is how long the cluster takes to forget one move of leadership.
const moveCost = 5 * time.Minute

// moveDelays says how long another voter must be the better leader, by the number of recent moves.
// Each move interrupts writes, and gives dead holders a new TTL (S11).
var moveDelays = [...]time.Duration{timeouts.Report / 2, timeouts.Report / 2, 7 * time.Second, 30 * time.Second, moveCost}

// moveBudget counts the recent moves of the whole cluster. Reports carry it to the next leader.
type moveBudget struct {
	paid time.Duration // when all moves are forgotten, by the replica's clock
}

// moveBudgets are separate, so that moves for speed never delay one on which a session depends.
type moveBudgets struct{ links, speed moveBudget }

func (b *moveBudget) debt(now time.Duration) time.Duration { return max(0, b.paid-now) }

func (b *moveBudget) spend(now time.Duration) { b.paid = now + b.debt(now) + moveCost }

// adopt takes the debt that another node reports if that has a further move. A small difference is
// the age of the report.
func (b *moveBudget) adopt(debt, now time.Duration) {
	if debt > b.debt(now)+moveCost/10 && !mutation.Bug(mutation.ForgetMoves) {
		b.paid = now + min(debt, moveCost*time.Duration(len(moveDelays)))
	}
}

func (b *moveBudget) delay(now time.Duration) time.Duration {
	moves := int((b.debt(now) + moveCost - 1) / moveCost)
	return moveDelays[min(moves, len(moveDelays)-1)]
}

// watchReach begins the comparison as soon as this node loses a voter, whose session is running out.
// A later report decides. It is called on each tick.
func (l *leader) watchReach() {
	before := l.reach
	if l.reach = l.links.Count(l.links.MayReach); l.reach >= before {
		return
	}

	for _, f := range l.followers {
		if int(f.link.Report().Reach) > l.reach {
			f.betterSince = cmp.Or(f.betterSince, l.links.Now())
		}
	}
}

// compareReach is called with each report of a member. steady is false if it follows a silence.
func (l *leader) compareReach(f *follower, steady bool) {
	own, committed := l.links.Count(l.links.MayReach), f.committedAtReport
	f.committedAtReport = l.applied
	if !steady || int(f.link.Report().Reach) <= own || !l.couldLead(f, committed) || mutation.Bug(mutation.KeepLeader) {
		f.betterSince = 0
		return
	}

	// A late voter counts one that has died for a round longer, and takes another to say so (S22).
	outdated := 2 * timeouts.RoundHops * l.hopWith(f.GetRaftId())

	f.betterSince = cmp.Or(f.betterSince, l.links.Now())
	switch better := l.links.Now() - f.betterSince - outdated; {
	case !l.links.IsMajority(own) && better >= moveDelays[0]: // it cannot commit
		l.moveTo(f, false)
	case l.isTransferring() && l.links.MayReach(l.successor.link):
		// Leadership is moving. On slow disks, that outlasts several reports.
	case better >= l.moves.links.delay(l.now)+l.links.ProbeLead():
		l.moves.links.spend(l.now)
		l.moveTo(f, true)
	}
}

// couldLead reports whether a voter has the same voters as this node and the log up to an index,
// reaches a majority, and does not stop.
func (l *leader) couldLead(f *follower, index uint64) bool {
	r := f.link.Report()
	return r.Configuration == l.machine.Cluster().GetConfiguration().GetIndex() &&
		f.match >= index &&
		l.links.IsMajority(int(r.Reach)) &&
		!l.settling.isStopping(f.peer)
}

// moveTo hands leadership over to a voter that more voters reach.
func (l *leader) moveTo(to *follower, hasMajority bool) {
	for _, f := range l.followers {
		f.betterSince = 0
	}

	cause := l.describeReach()
	l.log.Warn("transferring leadership to a voter that more voters reach", "to", to.GetName(), "reason", cause)
	l.recordMove(to, cause)

	if hasMajority && l.links.MayReach(to.link) {
		l.transferLeadership(to.GetRaftId())
		return
	}

	// Raft's transfer waits until the voter has the whole log, which may never arrive. This begins
	// the election at once. Votes still go only to a candidate with all committed entries.
	l.member.sendMessage(&pb.Message{
		Type: pb.MsgTimeoutNow.Enum(),
		From: new(l.id),
		To:   new(to.GetRaftId()),
		Term: new(l.term),
	})
}

// leaveBusyProcess hands leadership over to a voter that has had more time for a while: each call of
// each node waits for the leader's scheduling delay (S22). It is called on each tick.
func (l *leader) leaveBusyProcess() {
	own := l.late.Delay()
	to := l.voterWithTime(own)
	if to == nil || l.isTransferring() {
		l.lateSince = 0
		return
	}

	// An election that needs late voters must wait until the sessions have stretched.
	election := l.member.majorityTime(func(p *peer) time.Duration {
		if p == to.peer {
			return own // as the successor sees the voters
		}
		return l.late.Of(l.name(p.GetRaftId()))
	})
	now := l.clock()
	l.lateSince = cmp.Or(l.lateSince, now)
	if now-l.lateSince < timeouts.Lasting+l.moves.speed.delay(now)+2*timeouts.WriteHops*election {
		return
	}
	if !l.sessionsOutlast(timeouts.Slowness(election, 0)) || !l.transferLeadership(to.GetRaftId()) {
		return
	}

	l.moves.speed.spend(now)
	cause := fmt.Sprintf("its program keeps all processors busy, so it runs %v late", own.Round(time.Millisecond))
	l.log.Info("transferring leadership to a voter that has time", "to", to.GetName(), "reason", cause)
	l.recordMove(to, cause)
}

// sessionsOutlast reports whether the own sessions of all members have at least this TTL.
func (l *leader) sessionsOutlast(d time.Duration) bool {
	for _, mb := range l.machine.Cluster().GetMembers() {
		for s := range l.machine.SessionsOf(mb.GetRaftId()) {
			if time.Duration(s.TTL)*time.Millisecond < d {
				return false
			}
		}
	}
	return true
}

// voterWithTime returns a voter that could lead as well as this node, with a quarter of its scheduling
// delay at most, and not so far away that nothing is gained. It returns nil if there is none, or if
// that delay is less than a tick.
func (l *leader) voterWithTime(own time.Duration) *follower {
	if own < timeouts.Tick {
		return nil
	}

	for _, id := range l.voters() {
		f := l.follower(id)
		if f == nil || f.feature < state.StretchFeature { // earlier releases report no delay
			continue
		}
		faster := l.late.Of(l.name(id)) <= own/4 && f.distance <= l.distance+own
		if faster && f.Verdict == verdict.Works && int(f.link.Report().Reach) >= l.reach && l.couldLead(f, 0) {
			return f
		}
	}
	return nil
}

func (l *leader) recordMove(to *follower, cause string) {
	l.timeline.Add(timeline.Event{
		Kind:  timeline.Election,
		Text:  l.name(l.id) + " hands leadership over to " + l.name(to.GetRaftId()),
		Cause: cause,
	})
}

// describeReach says which voters this leader does not reach.
func (l *leader) describeReach() string {
	var missed []string
	for _, id := range l.conf.GetVoters() {
		switch p := l.member.peer(id); {
		case p == nil:
		case p.link.IsBlocked():
			missed = append(missed, "its large packets to "+l.name(id)+" are lost")
		case !l.links.MayReach(p.link):
			missed = append(missed, "its link to "+l.name(id)+" does not work")
		}
	}
	return strings.Join(missed, "; ")
}

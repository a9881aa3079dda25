package planner

import (
	"cmp"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/raft/state"
)

// The voters are safe if no zone has a majority of the votes. A node without a zone counts as a zone
// of its own, so a cluster without zones is always safe, and nothing in this file affects it.
//
// Three rules lead to safe voters (S6). Unassigned votes go to the zones with the fewest votes. A
// learner displaces a voter of the zone that has too many. And three voters are preferred to five
// if only three can be safe.

// briefSilence is how long a silent voter still counts as a reason to stay at three voters. An
// election or a restart takes less time.
const briefSilence = 10 * time.Second

// hasZones reports whether any member has a zone.
func (c Cluster) hasZones() bool {
	return slices.ContainsFunc(c.Members, func(m Member) bool { return m.Zone != "" })
}

// isProven reports whether a member works, has passed its probation, and has a known zone or is
// known to have none.
func (m Member) isProven() bool { return m.works() && m.Probation == 0 && !m.ZoneUnknown }

func filter(members []Member, keep func(Member) bool) []Member {
	return slices.DeleteFunc(slices.Clone(members), func(m Member) bool { return !keep(m) })
}

// votesBeside returns how many of the voters are in the zone of m, 0 if it has none.
func votesBeside(m Member, voters []Member) int {
	return count(voters, func(v Member) bool { return m.Zone != "" && v.Zone == m.Zone })
}

// canBeSafe reports whether n of the members can be chosen so that no zone has a majority.
func canBeSafe(members []Member, n int) bool {
	usable, inZone := 0, make(map[string]int)
	for _, m := range members {
		if inZone[m.Zone]++; m.Zone == "" || inZone[m.Zone] <= n/2 {
			usable++
		}
	}
	return usable >= n
}

// pool returns the voters that stay, and the learners that could become voters and whose zone is
// known.
func (r roster) pool() []Member {
	return slices.Concat(r.voters, filter(r.ready, func(m Member) bool { return !m.ZoneUnknown }))
}

// voterLimit returns how many members may vote: three if they can be safe and five cannot.
func (p *planner) voterLimit(r roster) int {
	if !p.hasZones() || len(r.voters)+len(r.ready) < maxVoters || canBeSafe(r.pool(), maxVoters) {
		return maxVoters
	}

	three := filter(r.pool(), func(m Member) bool { return m.Failing < briefSilence })
	if p.countVoters() > minVoters {
		three = filter(r.voters, Member.isProven) // the others lose their votes for these
	}
	if canBeSafe(three, minVoters) {
		return minVoters
	}
	return maxVoters
}

// mostNeeded returns the index of the best learner to promote. n is the target number of voters.
func (p *planner) mostNeeded(learners, voters []Member, n int) int {
	if !p.hasZones() {
		return 0
	}

	best := slices.MinFunc(learners, func(a, b Member) int {
		x, y := votesBeside(a, voters), votesBeside(b, voters)
		return cmp.Or(
			falseFirst(x >= n/2, y >= n/2),
			falseFirst(a.ZoneUnknown, b.ZoneUnknown),
			falseFirst(a.Probation > briefProbation, b.Probation > briefProbation),
			falseFirst(a.Zone == "", b.Zone == ""), // it may be in any of the zones
			cmp.Compare(x, y),
		)
	})
	return slices.Index(learners, best)
}

// leastNeeded returns the index of the voter to demote, which is never the leader. In order of
// preference, that is a failing voter, a voter in the zone with the most votes, a lagging voter, or
// the last voter.
func (p *planner) leastNeeded(voters []Member) int {
	zones := p.hasZones()
	others := filter(voters, func(m Member) bool { return m.ID != p.Self })
	slices.Reverse(others)

	least := slices.MinFunc(others, func(a, b Member) int {
		return cmp.Or(
			falseFirst(a.advances(), b.advances()),
			cmp.Compare(max(1, votesBeside(b, voters)), max(1, votesBeside(a, voters))),
			falseFirst(a.works(), b.works()),
			falseFirst(zones && a.isProven(), zones && b.isProven()),
		)
	})
	return slices.Index(voters, least)
}

func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// displace moves one vote out of the zone that has a majority, if that is a step towards safe
// voters. r.voters are all the voters, and no other change of the voters may be due.
func (p *planner) displace(next *state.Reconfiguration, r roster) {
	n := len(r.voters)
	crowded := filter(r.voters, func(m Member) bool { return votesBeside(m, r.voters) > n/2 })
	if n < minVoters || len(crowded) == 0 {
		return
	}

	goal := n
	if !canBeSafe(r.pool(), n) {
		goal = minVoters // voterLimit takes the last step
	}
	successor, ok := p.successor(r.voters, filter(r.ready, Member.isProven), goal)
	if !ok {
		p.awaitProbation(r, crowded[0].Zone, goal)
		return
	}

	displaced := crowded[p.leastNeeded(crowded)]
	if !canSpare(r.voters, displaced) {
		p.wait("zone %s keeps its majority of the votes until more voters work", displaced.Zone)
		return
	}
	next.Voters, next.Learners = append(next.Voters, successor.ID), append(next.Learners, displaced.ID)
}

// canSpare reports whether a voter may be displaced now. During the change, writes need a majority
// of both the old and the new voters.
func canSpare(voters []Member, m Member) bool {
	return !m.works() || count(voters, Member.works) > len(voters)/2+1
}

// awaitProbation records a reason for waiting if only a learner's probation keeps n voters from
// becoming safe.
func (p *planner) awaitProbation(r roster, crowded string, n int) {
	waiting := filter(r.ready, func(m Member) bool {
		return m.Probation > 0 && !m.ZoneUnknown && votesBeside(m, r.voters) < n/2
	})
	if len(waiting) == 0 || !canBeSafe(r.pool(), n) {
		return
	}

	p.wait("zone %s keeps its majority of the votes until %s", crowded, firstToPass(waiting))
}

// successor returns the learner that brings the voters closer to a safe set of n. It returns false
// if there is none, or if these learners do not suffice for such a set.
func (p *planner) successor(voters, learners []Member, n int) (Member, bool) {
	useful := filter(learners, func(m Member) bool { return votesBeside(m, voters) < n/2 })
	if len(useful) == 0 || !canBeSafe(slices.Concat(voters, useful), n) {
		return Member{}, false
	}
	return useful[p.mostNeeded(useful, voters, n)], true
}

package consensus

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// The leader moves Raft's configuration towards the agreed peers list and the nodes that run, one
// change at a time: nodes that are admitted become learners, then voters; voters that stop give
// their votes to learners; and members that are no longer listed leave. The decision is a pure
// function of what the leader knows, so a new leader continues where the last one stopped.

const (
	// maxVoters limits the voters: more of them cost more messages per write and add little safety (S6).
	maxVoters = 5
	// minVoters is the number below which only the peers list reduces the voters.
	minVoters = 3
	// maxPromotionLag is how many entries a learner may lack when it becomes a voter.
	maxPromotionLag = 500
)

// role is a member's part in Raft.
type role int

const (
	admitted role = iota // it does not take part yet
	learner
	voter
)

// candidate is what the leader knows about a member, itself included.
type candidate struct {
	id       uint64
	name     string
	pid      uint32
	role     role
	active   bool          // it answers
	caughtUp bool          // it has almost all of the log
	silent   time.Duration // since it has answered
	stopping bool          // it has announced an orderly stop, and has not started again
}

// plannedChange is what the leader does next. At most one of its fields is set, apart from the reasons.
type plannedChange struct {
	change *state.Reconfiguration
	// handOver: this leader is to leave, or to lose its vote, and another voter must lead first: successor, or any if that is 0.
	handOver  bool
	successor uint64
	// reasons say what the leader waits for, for Status.
	reasons []string
}

// planner decides about the next change.
type planner struct {
	self         uint64 // the leader
	peers        []*statepb.Peer
	members      []candidate
	replaceAfter time.Duration // 0 or less: silent voters are never replaced
	plannedChange
}

func (p *planner) wait(format string, args ...any) {
	p.reasons = append(p.reasons, fmt.Sprintf(format, args...))
}

// plan returns the next change.
func (p *planner) plan() plannedChange {
	if len(p.peers) == 0 {
		return p.plannedChange
	}
	slices.SortFunc(p.members, func(a, b candidate) int { return cmp.Or(cmp.Compare(a.pid, b.pid), cmp.Compare(a.id, b.id)) })
	stay, leave := p.divide()
	next := &state.Reconfiguration{}
	for _, m := range stay {
		if m.role == admitted && m.active {
			next.Learners = append(next.Learners, m.id)
		}
	}
	p.chooseVoters(next, stay, leave)
	if len(next.Voters)+len(next.Learners)+len(next.Removed) == 0 {
		return p.plannedChange
	}
	if p.keepLeader(next) {
		p.successor = p.remainingVoter(next)
		if p.handOver = p.successor != 0 || len(next.Voters)+len(next.Learners)+len(next.Removed) == 0; p.handOver {
			return p.plannedChange
		}
	}
	if why := p.lostQuorum(next); why != "" {
		p.wait("%s", why)
		return p.plannedChange
	}
	p.change = next
	return p.plannedChange
}

// keepLeader takes this leader out of a change that removes it or takes its vote, and reports whether it did. If another voter
// remains, that one leads first and makes the whole change: a configuration in between could depend on a node that is about to stop.
// Otherwise this leader makes the rest of the change, and then hands over.
func (p *planner) keepLeader(next *state.Reconfiguration) bool {
	leader := func(id uint64) bool { return id == p.self }
	before := len(next.Learners) + len(next.Removed)
	next.Learners, next.Removed = slices.DeleteFunc(next.Learners, leader), slices.DeleteFunc(next.Removed, leader)
	return len(next.Learners)+len(next.Removed) < before
}

// remainingVoter returns another voter that keeps its vote in a change and can lead, 0 if there is none.
func (p *planner) remainingVoter(next *state.Reconfiguration) uint64 {
	for _, m := range p.members {
		changed := slices.Contains(next.Learners, m.id) || slices.Contains(next.Removed, m.id)
		if m.role == voter && m.id != p.self && !changed && m.active && m.caughtUp && !m.stopping {
			return m.id
		}
	}
	return 0
}

// divide returns the members that stay and those that leave: they are not listed, or their node has returned with another state
// directory and is another member now.
func (p *planner) divide() (stay, leave []candidate) {
	names := p.listedNames()
	current := make(map[string]candidate, len(p.members)) // by name
	for i, m := range p.members {
		if before, ok := current[names[i]]; names[i] != "" && (!ok || m.active && !before.active || m.active == before.active && m.id > before.id) {
			current[names[i]] = m
		}
	}
	for i, m := range p.members {
		if current[names[i]].id == m.id {
			stay = append(stay, m)
		} else {
			leave = append(leave, m)
		}
	}
	return stay, leave
}

// listedNames returns the name of each member in the peers list, "" if it is not listed. A member that was renamed in the list, and
// has not restarted since, is recognised by its PID.
func (p *planner) listedNames() []string {
	taken := make(map[string]bool, len(p.members))
	for _, m := range p.members {
		taken[m.name] = true
	}
	listed, renamed := make(map[string]bool, len(p.peers)), make(map[uint32]string)
	for _, peer := range p.peers {
		listed[peer.GetName()] = true
		if !taken[peer.GetName()] {
			renamed[peer.GetPid()] = peer.GetName()
		}
	}

	names := make([]string, len(p.members))
	for i, m := range p.members {
		if names[i] = m.name; !listed[m.name] {
			names[i] = renamed[m.pid]
		}
	}
	return names
}

// roster sorts the members that stay by what they can do for the quorum.
type roster struct {
	voters  []candidate
	absent  []candidate // voters that stop, or have been silent for too long
	ready   []candidate // learners that can vote now
	joining []string    // names of those that can vote when they have caught up
}

func (p *planner) roster(stay []candidate) (r roster) {
	for _, m := range stay {
		switch {
		case m.role == voter && (m.stopping || !m.active && p.replaceAfter > 0 && m.silent >= p.replaceAfter):
			r.absent = append(r.absent, m)
		case m.role == voter:
			r.voters = append(r.voters, m)
		case m.stopping || !m.active:
		case m.role == learner && (m.caughtUp || mutation.Bug(mutation.PromoteEarly)):
			r.ready = append(r.ready, m)
		default:
			r.joining = append(r.joining, m.name)
		}
	}
	return r
}

// votersFor returns how many of n nodes vote.
func (p *planner) votersFor(n int) int { return largestOdd(min(n, len(p.peers), maxVoters)) }

// targetVoters returns how many members should vote (S6). The number grows only with members that
// answer and have caught up. Five voters become three if one of them has no successor.
func (p *planner) targetVoters(r roster) int {
	present := count(p.members, func(m candidate) bool { return m.role == voter })
	available := len(r.voters) + len(r.ready)
	if !slices.ContainsFunc(r.absent, func(m candidate) bool { return m.stopping }) {
		available += len(r.joining) // there is time to wait for them
	}

	keep := max(1, len(r.voters))
	switch {
	case present >= maxVoters && available >= maxVoters:
		keep = maxVoters
	case present >= minVoters:
		keep = minVoters
	}

	live := len(r.ready) + count(r.voters, func(m candidate) bool { return m.active && m.caughtUp })
	return max(min(keep, p.votersFor(len(p.peers))), p.votersFor(live))
}

// chooseVoters decides who votes. No voter that is listed and answers loses its vote unless there
// are too many, or it stops (S6).
func (p *planner) chooseVoters(next *state.Reconfiguration, stay, leave []candidate) {
	r := p.roster(stay)
	target := p.targetVoters(r)

	// Silent voters that prevent the growth to five make room for learners, so that the cluster
	// tolerates as many failures as with five.
	if p.votersFor(len(r.voters)+len(r.ready)) > target && len(r.voters) <= target {
		r.voters = slices.DeleteFunc(r.voters, func(m candidate) bool {
			if !m.active {
				r.absent = append(r.absent, m)
			}
			return !m.active
		})
	}

	for len(r.voters) > target {
		least := leastNeeded(r.voters, p.self)
		next.Learners = append(next.Learners, r.voters[least].id)
		r.voters = slices.Delete(r.voters, least, least+1)
	}

	vacant := target - len(r.voters)
	for _, m := range r.ready[:min(vacant, len(r.ready))] {
		next.Voters = append(next.Voters, m.id)
		vacant--
	}

	// Where no learner takes a vote, it stays where it is.
	for _, m := range p.mostUsefulFirst(r.absent) {
		if vacant > 0 {
			vacant--
			continue
		}
		next.Learners = append(next.Learners, m.id)
	}
	for _, m := range p.mostUsefulFirst(leave) {
		if m.role == voter && vacant > 0 && (m.active && !m.stopping || len(r.joining) > 0) {
			successor := cmp.Or(strings.Join(r.joining, ", "), "another node")
			p.wait("member %d (%s) keeps its vote until %s has caught up", m.id, m.name, successor)
			vacant--
			continue
		}
		next.Removed = append(next.Removed, m.id)
	}
}

// mostUsefulFirst sorts members by how much their votes are worth: the leader, then by the time
// since they have answered.
func (p *planner) mostUsefulFirst(members []candidate) []candidate {
	rank := func(m candidate) time.Duration {
		switch {
		case m.id == p.self:
			return -1
		case m.active:
			return 0
		}
		return m.silent
	}
	slices.SortStableFunc(members, func(a, b candidate) int { return cmp.Compare(rank(a), rank(b)) })
	return members
}

func count(members []candidate, match func(candidate) bool) (n int) {
	for _, m := range members {
		if match(m) {
			n++
		}
	}
	return n
}

// leastNeeded returns the voter to demote: a silent one, else the one with the highest PID that does not lead.
func leastNeeded(voters []candidate, leader uint64) int {
	least := -1
	for i, m := range voters {
		if m.id != leader && (least < 0 || !m.active || voters[least].active) {
			least = i
		}
	}
	return least
}

func largestOdd(n int) int { return n - (1 - n%2) }

// lostQuorum returns why a change must wait: a majority of the voters must answer, before it and after it.
func (p *planner) lostQuorum(next *state.Reconfiguration) string {
	var before, after, activeBefore, activeAfter int
	var silent []string
	for _, m := range p.members {
		active := 0
		if m.active {
			active = 1
		}
		if m.role == voter {
			before++
			activeBefore += active
		}
		stays := m.role == voter && !slices.Contains(next.Learners, m.id) &&
			(!slices.Contains(next.Removed, m.id) || mutation.Bug(mutation.CountRemoved))
		if stays || slices.Contains(next.Voters, m.id) {
			after++
			activeAfter += active
			if !m.active {
				silent = append(silent, m.name)
			}
		}
	}
	if activeBefore > before/2 && activeAfter > after/2 {
		return ""
	}
	return fmt.Sprintf("a change to %d voters waits for %s, since a majority of them must answer", after, strings.Join(silent, ", "))
}

// isSettled reports whether a member need not wait for a change of the voters. A member that runs
// waits if it gets a vote once it has caught up. A voter that stops waits for every change of the
// voters that is possible once the others have caught up, because that change may need its vote.
func (p *planner) isSettled(id uint64) bool {
	i := slices.IndexFunc(p.members, func(m candidate) bool { return m.id == id })
	if i < 0 {
		return true
	}
	asker := p.members[i]
	if asker.stopping && asker.role != voter {
		return true
	}

	voters := make(map[uint64]bool)
	for i := range p.members {
		m := &p.members[i]
		voters[m.id] = m.role == voter
		if m.id == id || asker.stopping && m.active {
			m.role, m.active, m.caughtUp = max(m.role, learner), true, true
		}
	}

	next := p.plan()
	switch c := next.change; {
	case c == nil:
		return !(asker.stopping && next.handOver)
	case asker.stopping:
		return len(c.Voters) == 0 && !slices.ContainsFunc(slices.Concat(c.Learners, c.Removed), func(id uint64) bool { return voters[id] })
	default:
		return !slices.Contains(c.Voters, id)
	}
}

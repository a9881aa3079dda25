package faults_test

import (
	"cmp"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/tests/sim"
)

// This file has every case in which the checks of half failures accept less than the promise. Each
// is a limit in docs/guarantees.md, and depends on what the test has injected. If a seed fails on
// something else, fix kith: do not add it here.

// An exemption excuses a check that has failed.
type exemption string

const (
	notExempt    exemption = ""
	noRelay      exemption = "no relay"
	shortSession exemption = "short session"
	longSession  exemption = "stretched session"
	longRenewal  exemption = "renewal with four hops"
	slowElection exemption = "election on slow disks"
	suddenDelay  exemption = "sudden delay"
	extraLeader  exemption = "further election"
	lossyVoter   exemption = "voter that loses packets"
	lateVoters   exemption = "late voters"
	missedWrites exemption = "missed writes"
	probation    exemption = "probation"
	rebalance    exemption = "rebalance"
	clientWorker exemption = "worker of a client"
)

// statedLimits has the words with which docs/guarantees.md states each exemption.
var statedLimits = map[exemption]string{
	noRelay:      "A learner or observer that cannot reach the leader stays out",
	shortSession: "A session shorter than eight election timeouts can end",
	longSession:  "up to 15 s where a round trip and an fsync together take 40 to 800 ms",
	longRenewal:  "a jump to more than 32 can cost such a node one session",
	slowElection: "Where fsyncs take 250 ms or more, Progress and Truth then take up to 30 s",
	suddenDelay:  "Sudden delays beyond the election timeout cause elections",
	extraLeader:  "Replacing a leader can take a second election, or a third on slow links or disks",
	lossyVoter:   "A voter whose links keep failing and recovering can cause four elections",
	lateVoters:   "leadership can move twice as the load begins, and once as it ends",
	missedWrites: "A node that has missed writes must receive them",
	probation:    "a member that has failed repeatedly for up to three minutes",
	rebalance:    "restoring the balance can move shards of sound nodes",
	clientWorker: "A client that renews through a node with a fault",
}

func TestExemptionsAreStatedLimits(t *testing.T) {
	text := strings.Join(strings.Fields(string(sim.NoError(os.ReadFile("../../docs/guarantees.md")))), " ")
	for e, limit := range statedLimits {
		if !strings.Contains(text, limit) {
			t.Errorf("docs/guarantees.md lacks the limit of the exemption %q: %q", e, limit)
		}
	}
}

// excuse logs a failed check in the form that tests/repeat counts. It fails the test unless e is a
// stated limit. A nil failure does nothing.
func (e exemption) excuse(t *testing.T, failure error) {
	t.Helper()
	switch {
	case failure == nil:
	case statedLimits[e] == "":
		t.Error(failure)
	default:
		t.Logf("exemption %q: %v", e, failure)
	}
}

// An allowance is an exemption for a limited excess of time or elections. The zero value allows none.
type allowance[T int | time.Duration] struct {
	exemption exemption
	extra     T
}

// covering returns the exemption for an excess.
func (a allowance[T]) covering(excess T) exemption {
	if excess > a.extra {
		return notExempt
	}
	return a.exemption
}

// plus returns both allowances, under the name of the first that applies.
func (a allowance[T]) plus(other allowance[T]) allowance[T] {
	return allowance[T]{cmp.Or(a.exemption, other.exemption), a.extra + other.extra}
}

// grace is further time for a check.
type grace = allowance[time.Duration]

// staysOut reports whether n has the exemption noRelay. Leadership moves only for the sake of voters.
func (f halfFailure) staysOut(n, leader *kith.Node) bool {
	return f.link && f.hits(leader) && f.hits(n) && !votes(n)
}

// lossInElection excuses the end of a node's session while a failed leader is replaced.
func (b *budget) lossInElection(node string) exemption {
	if b.short(node) {
		return shortSession
	}
	return notExempt
}

// leavesBehind reports whether the fault keeps the leader's entries from n.
func (f halfFailure) leavesBehind(n, leader *kith.Node) bool {
	if f.link {
		return f.hits(leader) && f.hits(n) && n != leader
	}
	return f.hits(n) && !f.harmless
}

// lossInBacklog excuses the end of the session of a follower whose link to the leader has failed, if
// it then needs a second or more for the writes that it has missed until leadership has moved.
func (b *budget) lossInBacklog(f halfFailure, n, leader *kith.Node) exemption {
	if f.leavesBehind(n, leader) && b.backlog(moveTime) >= time.Second {
		return missedWrites
	}
	return notExempt
}

// lossOf excuses the end of a node's session after a sudden load, if the leader must ask late voters
// before it confirms a renewal.
func (l busyLoad) lossOf(n *kith.Node) exemption {
	voters := sim.VoterNames(n)
	if l.ramp == 0 && l.delay > stepDelay*32/48 && l.hitsMajority(voters) && (len(voters) > 3 || !votes(n)) {
		return longRenewal
	}
	return notExempt
}

// lossUnder excuses the end of a node's session under a strain.
func (b *budget) lossUnder(s strain, node string) exemption {
	if s.slow && b.short(node) {
		return shortSession
	}
	return notExempt
}

// electionsUnder excuses elections under a strain: a leader that is suddenly slow looks silent.
func (b *budget) electionsUnder(s strain, node, leader *kith.Node) allowance[int] {
	switch voters := sim.VoterNames(leader); {
	case s.slow && slices.ContainsFunc(voters, b.short): // each may have a turn
		return allowance[int]{suddenDelay, len(voters)}
	case s.syncs && (s.shared || node == leader):
		return allowance[int]{suddenDelay, 1}
	}
	return allowance[int]{}
}

var (
	// secondElection is for a leader that half works: it can win once more, with the longer log.
	secondElection = allowance[int]{extraLeader, 1}
	// slowElections is for a silent leader on far links or slow disks.
	slowElections = allowance[int]{extraLeader, 2}
	// lossyElections is for a voter whose links keep failing and recovering.
	lossyElections = allowance[int]{lossyVoter, 4}
	// narrowElections is for short timeouts on links that suddenly delay heartbeats.
	narrowElections = allowance[int]{suddenDelay, 2}
)

// lossyVotes is for a voter whose links keep failing and recovering. It loses its vote, gets it back
// once, and loses it again (S6). Each change moves two votes.
const lossyVotes = 6

// elections excuses those beyond the hand-over of a late leader, as the load begins and as it ends.
// A leader may hand over to a voter that has not yet reported its delay, and one voter is the first
// to have time again.
func (l busyLoad) elections(leader *kith.Node) (begin, end allowance[int]) {
	voters := sim.VoterNames(leader)
	if !l.hits(leader.Name()) && !l.hitsMajority(voters) {
		return begin, end
	}

	begin = allowance[int]{lateVoters, 2 - l.handOvers(leader)}
	if !l.isFree() { // each may have a turn
		begin = allowance[int]{suddenDelay, len(leader.Peers().Peers) - l.handOvers(leader)}
	}
	return begin, allowance[int]{lateVoters, 1}
}

// electionGrace is for Progress and Truth while a failed leader is replaced.
func (b *budget) electionGrace() grace {
	if b.sync < 250*time.Millisecond {
		return grace{}
	}
	return grace{slowElection, recoveryTime}
}

// sessionGrace is for the locks of a node that has failed.
func (b *budget) sessionGrace() grace {
	if b.write() < 40*time.Millisecond {
		return grace{}
	}
	return grace{longSession, 15 * time.Second}
}

// backlogGrace is for the calls of n, if the fault has kept the load from it for some time.
func (b *budget) backlogGrace(f halfFailure, n, leader *kith.Node, missed time.Duration) grace {
	if extra := b.backlog(missed); extra > 0 && f.leavesBehind(n, leader) {
		return grace{missedWrites, extra}
	}
	return grace{}
}

// probationGrace is for doctor, after the links of a member have kept failing and recovering.
var probationGrace = grace{probation, 3*time.Minute - cleanTime}

// relapseGrace is for doctor, if any member may have failed repeatedly, and doctor finds only unsafe
// zones and a probation that delays their repair.
func (b *budget) relapseGrace(findings []kithtype.Finding) grace {
	waits := func(f kithtype.Finding) bool { return strings.Contains(f.Text, "has worked for another") }
	other := func(f kithtype.Finding) bool { return !waits(f) && f.About != "zones" }
	if b.earlierFaults && slices.ContainsFunc(findings, waits) && !slices.ContainsFunc(findings, other) {
		return probationGrace
	}
	return grace{}
}

// exemption excuses the loss of shards on a sound node that has kept its session.
func (l shardLoss) exemption(may tolerance) exemption {
	switch {
	case l.workerEnded && l.ofClient && may.clients:
		return clientWorker
	case !l.workerEnded && l.hasShare && len(l.shards) <= l.displaced:
		return rebalance
	}
	return notExempt
}

// Reads at a follower without a round of heartbeats, while leaders and voters change (S10).
//
// One node, which may be any, reads again and again. Its requests and the answers may be lost, late
// or duplicated, and a request may reach any leader. A deposed leader continues until it hears of a
// later term. Elections may begin at any time, so they include transfers of leadership.
//
// The log is left to voters.pml. Here the latest leader commits at any time, and of an index only
// two facts are kept: whether it covers all commits, and whether it covers those before the read.
//
// Properties:
//   readIsFresh  the index of a read covers all that was committed before the read began
//
// Assumed: Raft is correct: each term has one leader at most, which has every committed entry, and
// is elected in the last committed configuration or the one before.
//
// Left out: the log, and with it the follower's commit up to a read index; reads that overlap; and
// hung or silent leaders, which only answer less. A round of heartbeats is one step.
//
// Switches that break a rule, to show that the model needs it:
//   ANY_TERM            The leader omits the round whatever term the request states.
//   IN_MINORITY         It omits the round among more than three voters.
//   LEARNER_COUNTS      It omits the round for a node that does not vote.
//   LEADER_HAS_NO_VOTE  It omits the round after it has lost its own vote.
//   IN_JOINT_CHANGE     It ignores the outgoing voters.
//   BEFORE_FIRST_ENTRY  It answers before it has applied an entry of its term.
//   AFTER_OWN_VOTE      It answers after it has voted for a successor.
//   TWO_OPEN_CHANGES    It commits a change before it has applied the previous one.
//   PASSED_ON           A node that passes a request on states its own term.
//   JOIN_SENT_REQUEST   A read takes the answer to an earlier request, as from before a restart.
//   VOTE_BEFORE_SYNC    The reader's vote counts before its term is on disk.
//   RAFT_ID_REUSED      The reader loses its disk, and keeps its Raft ID.

#include "common.h"

// Bounds

#ifndef TERMS
#define TERMS 3 // A leads in term 1
#endif

// The cluster passes through the configurations 0 to CHANGES. Each line has the number, the voters,
// and the outgoing voters of a joint configuration. Other nodes are learners, or were removed.
#define A only(0)
#define B only(1)
#define C only(2)
#define D only(3)
#define E only(4)
#define name(n) ('A' + (n))
#if defined(ONE_BY_ONE) // three voters become two, one, two and three, without joint changes
#define N       3
#define CHANGES 4
#define CONFIGURATIONS \
	configure(0, A+B+C, 0); \
	configure(1, B+C,   0); \
	configure(2, C,     0); \
	configure(3, A+C,   0); \
	configure(4, A+B+C, 0)
#elif defined(REPLACE) // D takes the vote of C
#define N       4
#define CHANGES 2
#define CONFIGURATIONS \
	configure(0, A+B+C, 0); \
	configure(1, A+B+D, A+B+C); \
	configure(2, A+B+D, 0)
#elif defined(VIA_FIVE) // three voters become five, and then another three
#define N       5
#define CHANGES 4
#define CONFIGURATIONS \
	configure(0, A+B+C,     0); \
	configure(1, A+B+C+D+E, A+B+C); \
	configure(2, A+B+C+D+E, 0); \
	configure(3, A+D+E,     A+B+C+D+E); \
	configure(4, A+D+E,     0)
#else
#error "define ONE_BY_ONE, REPLACE or VIA_FIVE"
#endif

#define ALL (only(N) - 1)

// State

byte term[N] = 1
byte latestTerm = 1
byte latestConf // that is committed

// The leaders, of which all but one are deposed.
byte leadsIn[N]       // the term, 0 if the node does not lead
byte conf[N]          // the configuration that it has applied
byte committedOwn = A // the set of those that have committed an entry of their term
byte appliedOwn = A   // and of those that have applied it

// Sets of indexes: the commit index of each leader, and the index in the answer.
#define ANSWER N
byte coversAll = A
byte coversRead = A

// The reader. The terms of other nodes are on disk at once.
byte reader
byte storedTerm = 1
byte stated   // the term in its request, 0 if there is none
bool answered // an answer is on its way

// The parameter of the next action. It is 0 between actions.
byte choice

hidden byte voters[CHANGES + 1], outgoing[CHANGES + 1]
hidden byte i, set, readIsFresh

#define isMajority(s, of) ((of) == 0 || 2 * size((s) & (of)) > size(of))
#define isQuorum(s, c)    (isMajority(s, voters[c]) && isMajority(s, outgoing[c]))
#define isLatest(n)       (leadsIn[n] == latestTerm)

// Helpers

inline configure(number, itsVoters, itsOutgoing) {
	voters[number] = itsVoters
	outgoing[number] = itsOutgoing
}

inline forgetIndex(n) {
	coversAll = coversAll & ~only(n)
	coversRead = coversRead & ~only(n)
}

inline stepDown(n) {
	leadsIn[n] = 0
	conf[n] = 0
	committedOwn = committedOwn & ~only(n)
	appliedOwn = appliedOwn & ~only(n)
	forgetIndex(n)
}

inline sendAnswer(n) {
	answered = true
	forgetIndex(ANSWER)
	coversAll = coversAll | has(coversAll, n) << ANSWER
	coversRead = coversRead | has(coversRead, n) << ANSWER
}

// Actions

// Node n wins an election with the votes of a set, in configuration c. It has every committed entry,
// but may not know that the last change is committed.
// Go: consensus.followLeader, consensus.deliverAfterSync
inline elect(n, votes, c) {
	when (has(votes & (voters[c] | outgoing[c]), n) && isQuorum(votes, c))
		latestTerm++
		printf("%c is elected in term %d by the set %d\n", name(n), latestTerm, votes)
		for (i : 0 .. N - 1) {
			when (has(votes, i))
				term[i] = latestTerm
#ifndef AFTER_OWN_VOTE
				stepDown(i)
#endif
			done
		}
#ifndef VOTE_BEFORE_SYNC
		when (has(votes, reader)) storedTerm = latestTerm done
#endif
		stepDown(n)
		leadsIn[n] = latestTerm
		conf[n] = c
	done
}

// The latest leader commits an entry of its term.
// Go: consensus.handle
inline commitEntry(n) {
	printf("%c commits an entry\n", name(n))
	committedOwn = committedOwn | only(n)
	coversAll = only(n)
	coversRead = coversRead | only(n)
}

// Raft accepts a change only after the leader has applied the previous one.
// Go: consensus.controlMembers
#ifdef TWO_OPEN_CHANGES
#define mayChange(n) true
#else
#define mayChange(n) (conf[n] == latestConf)
#endif
inline commitChange(n) {
	commitEntry(n)
	latestConf++
	printf("the entry has configuration %d\n", latestConf)
}

// A leader applies its first entry or a change. A deposed leader may apply a change that it has
// committed, which is the same as doing so just before the election.
// Go: consensus.applyConfChange, consensus.beginLeading
inline applyEntries(n) {
	printf("%c applies its log, with configuration %d\n", name(n), latestConf)
	conf[n] = latestConf
	appliedOwn = appliedOwn | only(n)
}

// The reader hears of a later term, which is not on its disk yet.
// Go: consensus.setLeader
inline learnTerm() {
	term[reader]++
	stepDown(reader)
	printf("the reader learns term %d\n", term[reader])
}

// A read begins. The context of earlier requests and their answers is not its own.
// Go: consensus.Barrier, consensus.startRound, consensus.readKey
inline beginRead() {
	printf("a read begins at %c\n", name(reader))
	coversRead = coversAll
#ifndef JOIN_SENT_REQUEST
	stated = 0
	answered = false
	forgetIndex(ANSWER)
#endif
}

// The reader loses power, starts again, and reads.
// Go: consensus.openStore
inline restart() {
	printf("the reader restarts\n")
#ifdef RAFT_ID_REUSED
	storedTerm = 1
#endif
	term[reader] = storedTerm
	stepDown(reader)
	beginRead()
}

// The first request of the read, or a retry. Without PASSED_ON, n is the reader.
// Go: consensus.startReads, consensus.addReadTerm, consensus.acceptMessage
inline stateTerm(n) {
	printf("%c states term %d\n", name(n), term[n])
	stated = term[n]
}

// The leader answers at once.
// Go: consensus.step, consensus.answerRead, consensus.isMajorityWith
#ifndef ANY_TERM
#define ANY_TERM false
#endif
#ifndef IN_MINORITY
#define IN_MINORITY false
#endif
#ifndef LEARNER_COUNTS
#define LEARNER_COUNTS false
#endif
#ifndef LEADER_HAS_NO_VOTE
#define LEADER_HAS_NO_VOTE false
#endif
#ifndef IN_JOINT_CHANGE
#define IN_JOINT_CHANGE false
#endif
#ifndef BEFORE_FIRST_ENTRY
#define BEFORE_FIRST_ENTRY false
#endif
#define isAsked(n) (stated > 0 && leadsIn[n] > 0 && (has(appliedOwn, n) || BEFORE_FIRST_ENTRY))
#define needsNoRound(n) (isAsked(n) && n != reader && \
	(stated == leadsIn[n] || ANY_TERM) && \
	(size(voters[conf[n]]) <= 3 || IN_MINORITY) && \
	(has(voters[conf[n]], reader) || LEARNER_COUNTS) && \
	(has(voters[conf[n]], n) || LEADER_HAS_NO_VOTE) && \
	(outgoing[conf[n]] == 0 || IN_JOINT_CHANGE))
inline answerAtOnce(n) {
	printf("%c answers at once\n", name(n))
	sendAnswer(n)
}

// Any request may take Raft's round instead.
// Go: consensus.stepRaft
inline answerAfterRound(n) {
	set = 0
	for (i : 0 .. N - 1) {
		when (term[i] <= leadsIn[n]) set = set | only(i) done
	}
	when (has(appliedOwn & set, n) && isQuorum(set, conf[n]))
		printf("%c answers after a round\n", name(n))
		sendAnswer(n)
	done
}

// The reader takes the answer, whatever its term is by now.
// Go: consensus.confirmReads
inline receiveAnswer() {
	printf("the reader receives the answer\n")
	check(readIsFresh, has(coversRead, ANSWER))
}

// Behaviour

proctype member(byte me) {
	do
	:: atomic {
		latestTerm < TERMS ->
		select (choice : 1 .. ALL)
		if
		:: d_step { elect(me, choice, latestConf); choice = 0 }
		:: d_step { latestConf > 0 -> elect(me, choice, latestConf - 1); choice = 0 }
		fi
	}
	:: d_step { isLatest(me) -> commitEntry(me) }
	:: d_step { isLatest(me) && latestConf < CHANGES && mayChange(me) -> commitChange(me) }
	:: d_step { isLatest(me) && has(committedOwn, me) -> applyEntries(me) }
	:: d_step { needsNoRound(me) -> answerAtOnce(me) }
	:: d_step { isAsked(me) -> answerAfterRound(me) }
#ifdef PASSED_ON
	:: d_step { stated > 0 && leadsIn[me] == 0 -> stateTerm(me) }
#endif
	od
}

init {
	atomic {
		d_step { CONFIGURATIONS; leadsIn[0] = 1 }
		select (reader : 0 .. N - 1)
		for (choice : 0 .. N - 1) {
			run member(choice)
		}
		choice = 0
	}

	do
	:: d_step { beginRead() }
	:: d_step { stateTerm(reader) }
	:: d_step { answered -> receiveAnswer() }
	:: d_step { term[reader] < latestTerm -> learnTerm() }
	:: d_step { restart() }
	:: milestone("a deposed leader answers at once", needsNoRound(0) && !has(coversAll, 0))
	:: milestone("a leader answers before it applies a change", needsNoRound(0) && isLatest(0) && conf[0] < latestConf)
	:: milestone("the stated term is not on disk", needsNoRound(0) && storedTerm < stated)
	:: milestone("a later leader answers after all changes", needsNoRound(0) && leadsIn[0] > 1 && conf[0] == CHANGES)
	od
}

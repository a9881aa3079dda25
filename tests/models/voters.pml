// Changes of the voters, with commit hints and power loss (S5, S6).
//
// Raft uses a configuration once the node knows that its entry is committed, so members can
// disagree about the voters. This model has Raft's elections and log in a reduced form, and kith's
// commit hints on top. Any message may be lost, any node may lose power, and a leader that was
// deposed continues until it hears of a later term.
//
// Properties:
//   oneLeaderPerTerm      no two nodes are elected for one term
//   committedEntriesStay  every later leader has every committed entry
//   noFalseFork           no node halts because a leader contradicts its committed log (S3)
//   leaderIsElectable     from every state, the nodes that docs/design/promises.md asks for can elect
//                         a leader; all nodes together always can
//
// Assumed: Disks keep what they have synced. An election is one step, and a message arrives at once
// or never; a deposed leader continues to send.
//
// Left out: the planner's choice (the changes are given), stale changes, snapshots, pre-votes and
// timeouts, and nodes that return under a new Raft ID.
//
// Faults that a switch brings back:
//   NO_HINTS              Only a leader announces a commit. The last voter of a shrinking cluster
//                         misses the end of the change, and waits for the votes of nodes that have
//                         left. Fixed by d82b483e.
//   NO_HINTS_IN_REQUESTS  Only answers carry hints. A new voter has the longest log, takes itself
//                         for a learner, and never asks anything. Fixed by d5cc51d3.
//   HINT_WITHOUT_TERM     A node commits by a hint and stays in its term. The append of a deposed
//                         leader then contradicts its log, and it halts. Fixed by 7729eb64.
//
// A switch that breaks a rule, to show that the model needs it:
//   COMMIT_NOT_SYNCED     A node acts on a configuration before the commit index is on its disk,
//                         and forgets it with its power.

#include "common.h"

// Bounds

#ifndef TERMS
#define TERMS 3 // A leads in term 1
#endif
#ifndef WRITES
#define WRITES 1 // entries that are neither a change nor the first of a term
#endif

// The cluster passes through the configurations 0 to CHANGES. Each line has the number, the voters,
// the outgoing voters of a joint configuration, and all members.
#define A only(0)
#define B only(1)
#define C only(2)
#define D only(3)
#define E only(4)
#define name(n) ('A' + (n))
#if defined(SHRINK) // three voters become one; B stays as a learner
#define N       3
#define CHANGES 2
#define CONFIGURATIONS \
	configure(0, A+B+C, 0,     A+B+C); \
	configure(1, A,     A+B+C, A+B+C); \
	configure(2, A,     0,     A+B)
#elif defined(RETIRE) // three voters become one, and both others leave
#define N       3
#define CHANGES 2
#define CONFIGURATIONS \
	configure(0, A+B+C, 0,     A+B+C); \
	configure(1, A,     A+B+C, A+B+C); \
	configure(2, A,     0,     A)
#elif defined(GROW) // one voter becomes three; then A leaves, in a change that is not joint
#define N       3
#define CHANGES 3
#define CONFIGURATIONS \
	configure(0, A,     0, A+B+C); \
	configure(1, A+B+C, A, A+B+C); \
	configure(2, A+B+C, 0, A+B+C); \
	configure(3, B+C,   0, B+C)
#elif defined(REPLACE) // the learner D takes the vote of C, which leaves
#define N       4
#define CHANGES 2
#define CONFIGURATIONS \
	configure(0, A+B+C, 0,     A+B+C+D); \
	configure(1, A+B+D, A+B+C, A+B+C+D); \
	configure(2, A+B+D, 0,     A+B+D)
#elif defined(TO_FIVE) // the learners D and E get votes
#define N       5
#define CHANGES 2
#define CONFIGURATIONS \
	configure(0, A+B+C,     0,     A+B+C+D+E); \
	configure(1, A+B+C+D+E, A+B+C, A+B+C+D+E); \
	configure(2, A+B+C+D+E, 0,     A+B+C+D+E)
#elif defined(TO_THREE) // five voters become three: D stays as a learner, and E leaves
#define N       5
#define CHANGES 2
#define CONFIGURATIONS \
	configure(0, A+B+C+D+E, 0,         A+B+C+D+E); \
	configure(1, A+B+C,     A+B+C+D+E, A+B+C+D+E); \
	configure(2, A+B+C,     0,         A+B+C+D)
#else
#error "define SHRINK, RETIRE, GROW, REPLACE, TO_FIVE or TO_THREE"
#endif

#define ALL     (only(N) - 1)
#define SETS    32 // of up to five nodes
#define ENTRIES (CHANGES + WRITES + TERMS - 1)

// State

// An entry is its term and whether it changes the configuration. The log begins at index 1, after
// the first entry of term 1, which all nodes have applied.
#define entry(term, change) (2 * (term) + (change))
#define termOf(e)           ((e) / 2)
#define isChange(e)         ((e) % 2)

// Of a node's commit index only the number of changes up to it is kept: its configuration. That
// part is always on disk. Where the exact index matters, the model takes the worst case.
typedef Node {
	byte term = 1
	byte log[ENTRIES + 1]
	byte last    // index
	byte conf    // the configuration in use
	bool leads   // as far as it knows
	bool removed // it has stopped with ErrRemoved
}
Node node[N]
byte writes

// What any leader has committed, and the latest election.
byte committed[ENTRIES + 1]
byte lastCommitted
byte latestTerm = 1
byte latestElectionConf

// The parameter of the next action. It is 0 between actions.
byte choice

// Hidden variables are no part of the state: constants, and variables within one step.
hidden byte voters[CHANGES + 1], outgoing[CHANGES + 1], members[CHANGES + 1]
hidden byte quorums[(CHANGES + 1) * SETS]
hidden byte i, a, b, set, count, commit, ok, up, oldest, newest, learned
hidden Node saved[N]
hidden byte oneLeaderPerTerm, committedEntriesStay, noFalseFork, leaderIsElectable

#define isMajority(s, of) ((of) == 0 || 2 * size((s) & (of)) > size(of))
#define isQuorum(s, conf) quorums[(conf) * SETS + (s)]

// What node n believes about node m.
#define seesVoter(n, m)  has(voters[node[n].conf] | outgoing[node[n].conf], m)
#define seesMember(n, m) has(members[node[n].conf], m)

#define lastTerm(n)      termOf(node[n].log[node[n].last])
#define isUpToDate(n, m) (lastTerm(n) > lastTerm(m) || \
                          lastTerm(n) == lastTerm(m) && node[n].last >= node[m].last)

#define mayCampaign(n)    (!node[n].removed && seesVoter(n, n))
#define hears(m, n)       (!node[m].removed && seesMember(m, n))
#define asksForVote(n, m) (mayCampaign(n) && seesVoter(n, m) && hears(m, n))
#define grantsVote(m, n)  (asksForVote(n, m) && isUpToDate(n, m))
#define dials(n, m)       (!node[n].removed && seesMember(n, m) && \
                           (seesVoter(n, n) || seesVoter(n, m)))
#define refuses(m, n)     (!seesMember(m, n) && !node[m].removed && dials(n, m))

// A leader that has lost its vote steps down. Its last messages may still arrive.
#define isLeader(n) (node[n].leads && mayCampaign(n))

// The three messages that carry a commit hint from node n to node m.
#if defined(NO_HINTS) || defined(NO_HINTS_IN_REQUESTS)
#define hintInRequest(n, m) false
#else
#define hintInRequest(n, m) asksForVote(n, m)
#endif
#ifdef NO_HINTS
#define hintInAnswer(n, m)  false
#define hintInRefusal(n, m) false
#else
#define hintInAnswer(n, m)  asksForVote(m, n)
#define hintInRefusal(n, m) (node[n].removed && dials(m, n))
#endif
#define sendsHint(n, m) (node[n].conf > node[m].conf && \
                         (hintInRequest(n, m) || hintInAnswer(n, m) || hintInRefusal(n, m)))

// Helpers

inline configure(number, itsVoters, itsOutgoing, itsMembers) {
	voters[number] = itsVoters
	outgoing[number] = itsOutgoing
	members[number] = itsMembers
	for (set : 0 .. ALL) {
		isQuorum(set, number) = isMajority(set, voters[number]) && isMajority(set, outgoing[number])
	}
}

// countChanges sets count to the number of changes in the log of node n, up to an index.
inline countChanges(n, upTo) {
	count = 0
	for (i : 1 .. upTo) {
		count = count + isChange(node[n].log[i])
	}
}

// lowestCommit sets commit to the lowest commit index that node n can have, as after a power loss.
inline lowestCommit(n) {
	commit = 0; count = 0
	do
	:: count < node[n].conf -> commit++; count = count + isChange(node[n].log[commit])
	:: else -> break
	od
}

// highestCommit sets commit to the highest commit index that node n can have.
inline highestCommit(n) {
	lowestCommit(n)
	do
	:: commit < lastCommitted && node[n].log[commit + 1] == committed[commit + 1] &&
	   !isChange(committed[commit + 1]) -> commit++
	:: else -> break
	od
}

inline appendEntry(n, e) {
	node[n].last++
	node[n].log[node[n].last] = e
}

inline dropLastEntry(n) {
	node[n].log[node[n].last] = 0
	node[n].last--
}

inline takeTerm(n, newTerm) {
	when (newTerm > node[n].term)
		node[n].term = newTerm
		node[n].leads = false
	done
}

// Actions

// A node applies the changes up to a configuration, and stops if they remove it.
// Go: consensus.apply, consensus.applyConfChange, consensus.updatePeers
inline applyChanges(n, newConf) {
	printf("%c uses configuration %d\n", name(n), newConf)
	node[n].conf = newConf
	node[n].removed = !seesMember(n, n)
}

// Node n wins an election with the votes of a set of nodes. Spare votes and failed elections are
// left out: they only raise terms, which has the effect of lost messages.
// Go: consensus.runPlan, consensus.step, consensus.followLeader
inline elect(n, votes) {
	ok = has(votes, n) && isQuorum(votes, node[n].conf)
	for (a : 0 .. N - 1) {
		ok = ok && (a == n || !has(votes, a) ||
			grantsVote(a, n) && !isQuorum(votes - only(a), node[n].conf))
	}
	when (ok)
		// The new term is above the latest one only if n or one of its voters knows that one.
		check(oneLeaderPerTerm,
			node[n].term == latestTerm || !isQuorum(ALL - votes, latestElectionConf))
		check(committedEntriesStay, node[n].log[lastCommitted] == committed[lastCommitted])

		latestTerm++
		latestElectionConf = node[n].conf
		for (a : 0 .. N - 1) {
			when (has(votes, a)) takeTerm(a, latestTerm) done
		}
		printf("%c is elected in term %d by the set %d\n", name(n), latestTerm, votes)
		node[n].leads = true
		appendEntry(n, entry(latestTerm, false))
	done
}

// The leader proposes the next configuration if its log has no other open change. It begins a
// change only after a commit in its term, and only if it keeps its vote.
// Go: consensus.controlMembers, consensus.proposedConfChange, planner.keepLeader
inline proposeChange(n) {
	countChanges(n, node[n].last)
	when (count == node[n].conf)
		ok = outgoing[count] != 0 // Raft ends a joint configuration by itself
		ok = ok || has(voters[count + 1], n) &&
			(node[n].term == 1 || termOf(committed[lastCommitted]) >= node[n].term)
		when (ok)
			printf("%c proposes configuration %d\n", name(n), count + 1)
			appendEntry(n, entry(node[n].term, true))
		done
	done
}

// Go: consensus.proposeEntry
inline proposeWrite(n) {
	printf("%c proposes a write\n", name(n))
	writes++
	appendEntry(n, entry(node[n].term, false))
}

// Node m receives the commit index of leader n, alone or with the next entry. A message that would
// only raise its term is left out.
// Go: consensus.sendAppend, consensus.step, consensus.contradicts, consensus.batchWritten
inline replicate(n, m, withEntry) {
	a = 0 // the last index at which both logs agree
	do
	:: a < node[n].last && node[n].log[a + 1] == node[m].log[a + 1] -> a++
	:: else -> break
	od

	when (withEntry && a < node[n].last)
		printf("%c sends entry %d to %c\n", name(n), a + 1, name(m))
		takeTerm(m, node[n].term)
		lowestCommit(m)
		check(noFalseFork, commit <= a)
		do
		:: node[m].last > a -> dropLastEntry(m)
		:: else -> break
		od
		a++
		appendEntry(m, node[n].log[a])
	done

	countChanges(m, a)
	count = min(count, node[n].conf)
	when (count > node[m].conf)
		takeTerm(m, node[n].term)
		applyChanges(m, count)
	done
}

// The leader commits an entry of its term that a quorum has acknowledged.
// Go: consensus.handle
inline commitEntry(n, at) {
	set = 0
	for (a : 0 .. N - 1) {
		when (node[a].term == node[n].term && node[a].log[at] == node[n].log[at])
			set = set | only(a)
		done
	}
	when (termOf(node[n].log[at]) == node[n].term && isQuorum(set, node[n].conf))
		printf("%c commits entry %d\n", name(n), at)
		for (i : 1 .. at) {
			check(committedEntriesStay, i > lastCommitted || committed[i] == node[n].log[i])
			committed[i] = node[n].log[i]
		}
		lastCommitted = max(lastCommitted, at)
		countChanges(n, at)
		when (count > node[n].conf) applyChanges(n, count) done
	done
}

// Node m receives a hint with the commit index of node n, which is in the variable commit. It
// accepts the hint if it has the same entry there.
// Go: consensus.addCommitHint, raftnode.passCommitHint, consensus.learnCommit
inline learnCommit(m, n) {
	when (node[m].log[commit] == node[n].log[commit])
		printf("%c takes a hint from %c\n", name(m), name(n))
		node[m].leads = false // a leader ignores hints, so m has stepped down before
#ifndef HINT_WITHOUT_TERM
		takeTerm(m, node[n].term)
#endif
		applyChanges(m, node[n].conf)
		learned = true
	done
}

// A member refuses the connection of node n, which it knows to be removed. Node n stops, although
// its own log may not have the change.
// Go: raftnode.Refuse, raftnode.checkRefusal
inline learnRemoval(n) {
	printf("%c is refused as removed\n", name(n))
	node[n].removed = true
	node[n].leads = false
	learned = true
}

// A node loses power and starts again from its log, where a refusal has left no trace. A leader
// sends an entry before it syncs it, so it may lose its last one. Power losses that lose nothing
// are left out: they have the effect of lost messages.
// Go: consensus.handle, consensus.batchWritten, consensus.dispatch, raftnode.runMember
#ifdef COMMIT_NOT_SYNCED
#define hasUnsyncedCommit(n) (node[n].conf > 0)
#else
#define hasUnsyncedCommit(n) false
#endif
#define hasUnsyncedEntry(n) (node[n].leads && node[n].last > 0 && \
                             node[n].log[node[n].last] != committed[node[n].last])
#define wasRefused(n)       (node[n].removed && seesMember(n, n))
inline losePower(n) {
	printf("%c loses power\n", name(n))
	when (hasUnsyncedEntry(n)) dropLastEntry(n) done
	node[n].leads = false
	applyChanges(n, node[n].conf - hasUnsyncedCommit(n))
}

// Properties

// promisesLeader sets ok if docs/design/promises.md promises a leader while only the nodes in up run:
// they are a majority of the voters, and during a change also of the former voters. A change has
// begun when one log has it, and has ended when a node in up has seen its end.
inline promisesLeader() {
	oldest = 0; set = 0
	for (a : 0 .. N - 1) {
		when (has(up, a))
			oldest = max(oldest, node[a].conf)
			when (!node[a].removed) set = set | only(a) done
		done
	}

	ok = true
	for (i : oldest .. newest) {
		ok = ok && isQuorum(set, i)
	}
	ok = ok || up == ALL
}

// exchangeHints lets the nodes in up talk without a leader, until they learn nothing more.
inline exchangeHints() {
	learned = true
	do
	:: learned ->
		learned = false
		for (a : 0 .. N - 1) {
			for (b : 0 .. N - 1) {
				when (node[b].conf > node[a].conf && has(up, a) && has(up, b))
					when (sendsHint(b, a)) highestCommit(b); learnCommit(a, b) done
					when (refuses(b, a)) learnRemoval(a) done
				done
			}
		}
	:: else -> break
	od
}

// canElect sets ok if a node in up gets enough votes from the nodes in up.
inline canElect() {
	ok = false
	for (a : 0 .. N - 1) {
		when (!ok && has(up, a))
			set = 0
			for (b : 0 .. N - 1) {
				when (has(up, b) && grantsVote(b, a)) set = set | only(b) done
			}
			ok = isQuorum(set, node[a].conf)
		done
	}
}

inline copyProgress(to, from) {
	to.term = from.term
	to.conf = from.conf
	to.leads = from.leads
	to.removed = from.removed
}

// checkElectable supposes that all leaders fail now. It tries a recovery with each set of nodes,
// and restores the state afterwards.
inline checkElectable() {
	newest = 0
	for (a : 0 .. N - 1) {
		copyProgress(saved[a], node[a])
		countChanges(a, node[a].last)
		newest = max(newest, count)
	}

	for (up : 1 .. ALL) {
		promisesLeader()
		when (ok)
			printf("suppose that only the set %d runs\n", up)
			exchangeHints()
			canElect()
			check(leaderIsElectable, ok)
			for (a : 0 .. N - 1) { copyProgress(node[a], saved[a]) }
		done
	}
	skip // a d_step must not end with a loop
}

// Behaviour

// Steps between this node and another one.
#define reaches(m) (node[me].leads && m != me && node[me].term >= node[m].term && hears(m, me))
#define STEPS_WITH(m) \
	:: d_step { reaches(m) -> replicate(me, m, true) } \
	:: d_step { reaches(m) && node[me].conf > node[m].conf -> replicate(me, m, false) } \
	:: d_step { sendsHint(m, me) -> lowestCommit(m); learnCommit(me, m) } \
	:: d_step { refuses(m, me) -> learnRemoval(me) }

proctype member(byte me) {
	do
	STEPS_WITH(0)
	STEPS_WITH(1)
	STEPS_WITH(2)
#if N > 3
	STEPS_WITH(3)
#endif
#if N > 4
	STEPS_WITH(4)
#endif
	:: atomic {
		latestTerm < TERMS && mayCampaign(me) ->
		select (choice : 1 .. ALL)
		d_step { elect(me, choice); choice = 0 }
	}
	:: atomic {
		isLeader(me) && lastCommitted < node[me].last ->
		select (choice : lastCommitted + 1 .. node[me].last)
		d_step { commitEntry(me, choice); choice = 0 }
	}
	:: d_step { isLeader(me) && node[me].conf < CHANGES -> proposeChange(me) }
	:: d_step { isLeader(me) && writes < WRITES -> proposeWrite(me) }
	:: d_step { hasUnsyncedEntry(me) || hasUnsyncedCommit(me) || wasRefused(me) -> losePower(me) }
	od
}

init {
	atomic {
		d_step { CONFIGURATIONS; node[0].leads = true }
		for (choice : 0 .. N - 1) {
			run member(choice)
		}
		choice = 0
	}

	do
	:: d_step { checkElectable() }
	:: milestone("a later leader completes the changes", node[1].leads && node[1].conf == CHANGES)
	:: milestone("a node without the last commit is sent a hint", sendsHint(1, 0))
	od
}

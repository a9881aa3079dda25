// A node's own session whose TTL grows and shrinks, and renewals without a read round (S11).
//
// The holder is one of three voters, and another one leads. Requests, answers, commands and their
// results may be lost or late, and requests may pass each other. The holder may want
// any TTL at any time. Raft is reduced as in sessions.pml. That model covers the margins for clocks
// and the grace, so both are 0 here.
//
// Property:
//   holderStopsFirst  when the leader's deadline passes, that of the holder has passed
//
// Assumed: Raft is correct, and applies a command once. The holder is one of three voters. Each
// voter leaves its term before it sends a vote.
//
// Left out: the error of clocks and the grace, which the model of sessions has; changes of the
// voters; refused commands; and the choice of the TTL, since the holder may want any at any time.
//
// Switches that break a rule, to show that the model needs it:
//   RELY_BEFORE_COMMIT     The holder asks for a longer TTL as soon as it has proposed it.
//   SHORTEN_AT_ONCE        It proposes a shorter TTL while a long renewal holds.
//   SHORTEN_BY_DEADLINE    It waits for its deadline, but not for renewals that are on their way.
//   COMMAND_ABANDONED      It proposes a TTL while an earlier command may still be committed.
//   LEADER_SHORTENS        A renewal with a shorter TTL moves the leader's deadline back.
//   SHORT_CUT_ANY_TERM     The leader omits the read round whatever term the renewal names.
//   SHORT_CUT_STALE_TERM   The holder still names its former term after it has voted.
//   SHORT_CUT_IN_MINORITY  A leader can be elected without the holder and the former leader.

#include "common.h"

// Bounds

// TTLs, in ticks.
#define SHORT  2
#define MEDIUM 3
#ifndef LONG
#define LONG   4
#endif

// State. Each timer counts down to 0.

// The holder.
byte until = SHORT   // timer: its deadline
byte horizon = SHORT // timer: the latest deadline that a renewal it has sent could give
byte asks = SHORT    // the TTL in its renewals
byte proposed        // the TTL in the command whose result it awaits, 0 if there is none
bool knowsTerm       // its term is that of the current leader

// Two renewals can be on their way.
typedef Renewal {
	byte gives     // timer: the holder's deadline if it is confirmed; 0 if there is no renewal
	byte ttl       // 0 once it is confirmed
	bool namesTerm // of the current leader; otherwise of any former one
}
Renewal renewal[2]
#define isOpen(r)      (renewal[r].ttl > 0)
#define isConfirmed(r) (renewal[r].ttl == 0 && renewal[r].gives > 0)

// The leaders.
byte deadline = SHORT // timer: that of the current leader
bool deposedLeads     // a former leader does not know that it is deposed

// The log.
byte committed = SHORT // the session's TTL
byte pending           // the TTL in a command that may still be committed, 0 if there is none
byte abandoned         // the same for a command that the holder has given up

hidden byte i, holderStopsFirst

// Helpers

inline countDown(timer) {
	timer = timer - min(timer, 1)
}

inline closeRequest(r) {
	renewal[r].ttl = 0
	renewal[r].namesTerm = false
}

// Actions

// One tick passes. A session may end as soon as the leader's deadline has passed.
// Go: session.endAtDeadline, consensus.expireSessions
inline tick() {
	printf("tick\n")
	for (i : 0 .. 1) {
		countDown(renewal[i].gives)
		when (renewal[i].gives == 0) closeRequest(i) done
	}
	countDown(until)
	countDown(horizon)
	countDown(deadline)
	check(holderStopsFirst, deadline > 0 || until == 0)
}

// The holder reads its clock, then its term, and requests a renewal.
// Go: session.renewIfDue, session.ask, consensus.SendRenewal
inline requestRenewal(r) {
	printf("the holder sends renewal %d for %d ticks\n", r, asks)
	renewal[r].gives = asks
	renewal[r].ttl = asks
	renewal[r].namesTerm = knowsTerm
	horizon = max(horizon, asks)
}

// The current leader confirms, with or without a read round. A round that ends after an election
// has the same effect as a late answer.
// Go: consensus.renew, consensus.confirmRenewals
inline confirmRenewal(r) {
	printf("the leader confirms renewal %d\n", r)
#ifdef LEADER_SHORTENS
	deadline = 0
#endif
	deadline = max(deadline, renewal[r].ttl)
	closeRequest(r)
}

// A deposed leader confirms without a read round. The current one learns nothing of that.
// Go: consensus.isConfirmedBy
#ifdef SHORT_CUT_ANY_TERM
#define mayCutShort(r) true
#else
#define mayCutShort(r) (!renewal[r].namesTerm)
#endif
inline confirmDeposed(r) {
	printf("a deposed leader confirms renewal %d\n", r)
	closeRequest(r)
}

// Go: session.confirm, session.renewed
inline receiveConfirmation(r) {
	printf("the holder receives confirmation %d\n", r)
	until = max(until, renewal[r].gives)
	renewal[r].gives = 0
}

// The first step to a shorter TTL.
// Go: session.need
inline askForLess(x) {
	printf("the holder asks only for %d ticks\n", x)
	asks = x
}

// The holder proposes a TTL that covers all its renewals, past and future.
// Go: session.beginChange, session.longestTTL
#if defined(SHORTEN_AT_ONCE)
#define covers(x) (asks <= (x))
#elif defined(SHORTEN_BY_DEADLINE)
#define covers(x) (asks <= (x) && until <= (x))
#else
#define covers(x) (asks <= (x) && horizon <= (x))
#endif
inline proposeTTL(x) {
	printf("the holder proposes a TTL of %d\n", x)
	proposed = x
	pending = x
#ifdef RELY_BEFORE_COMMIT
	asks = x
#endif
}

// Any leader may commit the command, once (S8). That moves no deadline.
// Go: state.setSessionTTL
inline commitTTL(command) {
	printf("a TTL of %d is committed\n", command)
	committed = command
	command = 0
}

// The need returns before a shorter TTL was proposed.
// Go: session.need
inline askForMore(x) {
	printf("the holder asks for %d ticks again\n", x)
	asks = x
}

// Go: session.commit, session.endChange
inline receiveResult() {
	printf("the holder receives the result\n")
	asks = proposed
	proposed = 0
}

// Only with COMMAND_ABANDONED.
// Go: none
inline abandonCommand() {
	printf("the holder gives its command up\n")
	abandoned = pending
	pending = 0
	proposed = 0
}

// A leader is elected and applies the first entry of its term. A voter that has voted has left its
// former term.
// Go: consensus.beginLeading, session.Track
inline beginLeading(holderVotes, formerLeadersVote) {
	printf("a new leader; votes of the holder: %d, of former leaders: %d\n", holderVotes, formerLeadersVote)
	deadline = committed
	deposedLeads = !formerLeadersVote
	renewal[0].namesTerm = false
	renewal[1].namesTerm = false
#ifdef SHORT_CUT_STALE_TERM
	knowsTerm = false
#else
	knowsTerm = holderVotes
#endif
}

// Go: consensus.setLeader
inline learnTerm() {
	printf("the holder learns the term\n")
	knowsTerm = true
}

// Behaviour

#define STEPS_OF_RENEWAL(r) \
	:: d_step { requestRenewal(r) } \
	:: d_step { isOpen(r) -> confirmRenewal(r) } \
	:: d_step { isOpen(r) && deposedLeads && mayCutShort(r) -> confirmDeposed(r) } \
	:: d_step { isConfirmed(r) -> receiveConfirmation(r) }

#define STEPS_TO_TTL(x) \
	:: d_step { x < asks -> askForLess(x) } \
	:: d_step { proposed == 0 && asks < x && x <= committed -> askForMore(x) } \
	:: d_step { proposed == 0 && covers(x) -> proposeTTL(x) }

init {
	do
	:: atomic { d_step { tick() }; when (until == 0) break done }
	STEPS_OF_RENEWAL(0)
	STEPS_OF_RENEWAL(1)
	STEPS_TO_TTL(SHORT)
	STEPS_TO_TTL(MEDIUM)
	STEPS_TO_TTL(LONG)
	:: d_step { pending > 0 -> commitTTL(pending) }
	:: d_step { proposed > 0 && pending == 0 -> receiveResult() }
#ifdef COMMAND_ABANDONED
	:: d_step { pending > 0 -> abandonCommand() }
	:: d_step { abandoned > 0 -> commitTTL(abandoned) }
#endif
	:: d_step { beginLeading(true, false) }
	:: d_step { beginLeading(false, true) }
#ifdef SHORT_CUT_IN_MINORITY
	:: d_step { beginLeading(false, false) }
#endif
	:: d_step { !knowsTerm -> learnTerm() }
	:: milestone("the holder relies on the longest TTL", until == LONG)
	:: milestone("the TTL returns", committed == LONG && pending == SHORT)
	:: milestone("a long renewal arrives after that", committed == SHORT && deadline == LONG)
	:: milestone("a deposed leader may confirm", isOpen(0) && deposedLeads && mayCutShort(0))
	od

	milestone("the holder stops", until == 0)
}

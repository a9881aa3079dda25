// Sessions, with renewals, drifting clocks, leader changes, crash detection (S11, S12), and a node
// that stops applying the log.
//
// One process holds a lock through its session, and three voters decide when that session ends and
// the lock passes on. Any message may be lost or late, and a leader that was deposed continues
// until it is elected again. Raft is reduced to this: one leader at a time can reach a majority,
// and an entry that it has proposed may be committed by it, by a later leader, or never.
//
// Properties:
//   holderStopsFirst  when the session ends in the log, the holder's work has stopped
//   lockIsUsedOrFree  a lock that was granted to a node that does not apply the grant passes on: the
//                     lease runs out within PATIENCE ticks after the grant. The count
//                     begins again with a new leader, who gives each session a full lease.
//
// If a node does not apply a lock that it was granted, its lease runs out within three TTLs and 2 s
// after the grant or the last election. The bound is reached only if renewals are delayed by almost
// a TTL.
//
// Assumed: The holder is not paused at its deadline, and its work stops within the grace. Every
// voter can get forged resets and refusals, and the FIN of a proxy that changes the port. Only a
// minority gets a forged FIN on a direct sentinel. With RefusalMeansCrash, only a
// minority gets both forged resets and forged refusals. Raft is correct. No other node renews the session.
//
// Left out: clocks and crashes in one search, a holder that votes, changes of the voters, several
// sessions, orderly stops, Revoke, and the record of forged refusals.
//
// Faults that a switch brings back:
//   TIMEOUT_IS_EVIDENCE      A connection that has timed out counts as closed. If the holder's host
//                            has left its address and another one refuses connections there, the
//                            live holder is taken for crashed. Fixed by a661f2f8.
//   SILENCE_NOT_ANNOUNCED    An observer closes a silent connection without saying why. Behind a
//                            firewall that refuses probes it is taken for crashed. Fixed by
//                            86a94192.
//   CLIENT_WITHOUT_DEADLINE  The context of a lock of Node.Client ends only when the node applies
//                            the end of the session.
//   RENEW_WITHOUT_APPLYING   A node renews its session although it applies nothing. It keeps locks
//                            that it never learns of.
//   REFUSAL_IS_CRASH         A refusal counts without a FIN. A firewall that rejects with resets makes
//                            a live holder look crashed.
//
// Switches that break a rule, to show that the model needs it:
//   RENEW_ALONE              The leader confirms a renewal without a read round.
//   LAG_RESTARTS             Each confirmation gives the node the full time to apply the grant.
//   NO_CLOCK_MARGIN          Neither side allows for the error of clock rates.
//   LEADER_REPORT_SUFFICES   The leader ends a session on its own crash report.
//   ANY_INCARNATION          A report about a former process ends the session of its successor.
//   RESET_IS_FIN             The reset of a sentinel counts as its FIN.
//   PROXY_IS_DIRECT          A sentinel counts although a proxy has changed its source port.
//   NO_GOODBYE               A live holder closes a sentinel without a goodbye.

#include "common.h"

// Bounds

// With CLOCKS time passes and the holder renews its session. With CRASHES it can crash and start
// again, and its connections can fail. Both together have too many states for the tests.
// CRASHES needs a FIN for a report. With EARLIER_RELEASE it does not, and the network forges less.
// STALLS adds to CLOCKS that the session is granted another lock, which its node applies at any
// later time, or never. It is the node's own session, so no other node renews it. A deposed
// leader confirms nothing that was requested after the election, so STALLS leaves it out.
#if !defined(CLOCKS) && !defined(CRASHES)
#error "define CLOCKS, CRASHES or both"
#endif
#if defined(STALLS) && (!defined(CLOCKS) || defined(CRASHES))
#error "STALLS needs CLOCKS, and excludes CRASHES"
#endif

// Times are in ticks. Within TTL ticks, the holder's clock may lose DRIFT ticks (0 or 1) and a
// leader's clock may gain them: DRIFT stands for TTL * 1 %.
#ifndef TTL
#define TTL 5
#endif
#ifndef DRIFT
#define DRIFT 1
#endif
#define GRACE 1

// normalLag is two seconds whatever the TTL: 2 ticks for the default session, 10 for the shortest.
#ifndef LAG
#define LAG 2
#endif

#define INCARNATIONS 2
#define N            3

#ifdef NO_CLOCK_MARGIN
#define SHORTEST TTL
#define LONGEST  TTL
#else
#define SHORTEST (TTL - DRIFT)
#define LONGEST  (TTL + DRIFT)
#endif

// Each of three steps takes less than a TTL: until a confirmation names the grant; until the leader
// receives the last request, which the node has sent up to LAG later; and the lease that this gives,
// whose margin the other two make up for. The holder's clock may also lose ticks during LAG.
#define PATIENCE (3 * TTL + LAG + LAG / TTL * DRIFT)

// State. Each timer counts down to 0, by the clock of its owner.

// The holder.
byte incarnation = 1
bool alive = true
bool holds = true              // the context of the lock has not ended
byte until = SHORTEST - GRACE  // timer: the holder's deadline
byte working = GRACE           // ticks that its work may continue after the context has ended
byte requested                 // timer: the deadline that the open renewal would give, 0 if none
bool asksAge                   // the open renewal is only a question
bool confirmed                 // the answer is on its way
byte age                       // in that answer
bool namesGrant                // that answer has the revision of the grant

// How far the holder's node is with the entry that grants it another lock.
mtype = { NO_GRANT, COMMITTED, REPORTED, APPLIED }
mtype grant = NO_GRANT
byte lag    // timer: how long the node still renews, once the grant is REPORTED
byte unused // ticks since it was COMMITTED, or since the last election
#define isBehind (grant == COMMITTED || grant == REPORTED)
#define isLate   (grant == REPORTED && lag == 0)

// The leader that can reach a majority, and its predecessor, which may not know that it is deposed.
mtype = { NONE, RECEIVED, ROUND_DONE }
typedef Leader {
	bool leads
	byte deadline  // timer: lease.deadline
	bool ending    // lease.ending
	mtype renewal  // how far it is with the holder's open renewal
	byte received  // timer: the deadline that this renewal would give
}
Leader leader[2]
#define CURRENT 0
#define DEPOSED 1

// The log.
byte registered = 1 // the incarnation that owns the session
bool endProposed    // a log has an entry that ends the session
bool ended          // it is committed

byte phase // ticks since the last one at which clocks could drift

// Crash detection, at each voter.
#ifdef EARLIER_RELEASE
#define WITH_SENTINELS 0
#else
#define WITH_SENTINELS 1
#endif
typedef Contact {
	byte incarnation = 1 // that answered on the last connection
	bool connected = true
	bool lost            // the connection was closed, and the holder was not heard of since
	byte sentinel = WITH_SENTINELS // the incarnation to which a direct sentinel is open, 0 if none is
	byte fin             // the incarnation whose sentinel has ended with a bare FIN, 0 if none has
	byte report          // the incarnation in a report that is on its way, 0 if there is none
	byte counted         // the incarnation in its report that the leader counts
}
Contact contact[N]
byte leaderID // the voter that is leader[CURRENT]

// What the network forges while the holder lives.
#ifdef EARLIER_RELEASE
// That rule is sound only if a majority of the voters does not get both resets and refusals, so here
// only voter 0 does. The others get one kind.
bool othersGetResets
#define forgesResets(v)   ((v) == 0 || othersGetResets)
#define forgesRefusals(v) ((v) == 0 || !othersGetResets)
#else
// Every voter gets resets and refusals. Voter 0 also has a proxy that keeps the source port.
#define forgesFIN(v) ((v) == 0)
#endif

hidden byte i, reports, holderStopsFirst, lockIsUsedOrFree

// Helpers

inline countDown(timer, ticks) {
	timer = timer - min(timer, ticks)
}

inline forgetRenewal(l) {
	leader[l].renewal = NONE
	leader[l].received = 0
}

// forgetRequest drops all traces of the open renewal: its nonce matches no request any more.
inline forgetRequest() {
	requested = 0
	asksAge = false
	confirmed = false
	age = 0
	namesGrant = false
	forgetRenewal(CURRENT)
	forgetRenewal(DEPOSED)
}

inline stopHolding() {
	holds = false
	until = 0
	forgetRequest()
}

inline newLease(l) {
	leader[l].deadline = LONGEST
	leader[l].ending = false
	forgetRenewal(l)
}

// Actions

// One tick of real time passes. The holder notices its deadline at once: a process that is paused
// just then is a documented limit.
// Go: boottime.Clock, session.endAtDeadline
inline tick(holderTicks, leaderTicks) {
	printf("tick: %d at the holder, %d at the leaders\n", holderTicks, leaderTicks)
#if DRIFT > 0
	phase = (phase + 1) % TTL
#endif

#ifdef STALLS
	// A lease that has run out is proposed as ended, and committed, without further ticks.
	when (isBehind && leader[CURRENT].deadline > 0)
		unused++
		check(lockIsUsedOrFree, unused < PATIENCE)
	done
#endif

	for (i : CURRENT .. DEPOSED) {
		countDown(leader[i].deadline, leaderTicks)
		countDown(leader[i].received, leaderTicks)
	}

	when (!holds) countDown(working, 1) done
	countDown(until, holderTicks)
	countDown(lag, holderTicks)
	countDown(requested, holderTicks)
	when (requested == 0) forgetRequest() done
#ifndef CLIENT_WITHOUT_DEADLINE
	when (until == 0) stopHolding() done
#endif
}

// The holder reads its clock and requests a renewal. A node that holds for a client may instead ask
// how long ago the session was renewed through another node. The model keeps the latest request.
// A node sends none while it is late with a grant. Other entries that it lacks do not matter. That
// a stuck node sends none either only removes behaviours.
// Go: session.Renew, session.mayRenew, session.Refresh, consensus.requestRenewal
#ifdef RENEW_WITHOUT_APPLYING
#define mayRenew holds
#else
#define mayRenew (holds && !isLate)
#endif
inline requestRenewal(onlyAsks) {
	printf("the holder requests a renewal (only its age: %d)\n", onlyAsks)
	forgetRequest()
	asksAge = onlyAsks
	requested = SHORTEST - GRACE
}

// A leader receives the request, or one of its repetitions.
// Go: consensus.renew
inline receiveRenewal(l) {
	printf("leader[%d] receives the request\n", l)
	leader[l].renewal = RECEIVED
	leader[l].received = LONGEST
}

// A majority answers a read round that began after the receipt.
// Go: consensus.confirmAfterRound
inline answerRound(l) {
	printf("a majority answers leader[%d]\n", l)
	leader[l].renewal = ROUND_DONE
}

// The leader gets those answers, perhaps after it was deposed.
// Go: consensus.confirmRenewals, session.answerAge, state.LastGrant
inline confirmRenewal(l) {
	printf("leader[%d] completes the round\n", l)
	when (!leader[l].ending)
		if
		:: asksAge -> age = max(0, leader[l].received - leader[l].deadline)
		:: else -> leader[l].deadline = max(leader[l].deadline, leader[l].received)
		fi
		namesGrant = (confirmed -> namesGrant : isBehind) // the first answer counts
		confirmed = true
	done
	forgetRenewal(l)
}

// The leader confirms another request: an older one, or one that a client has sent to another node.
// Go: consensus.confirmRenewals
inline confirmOtherRenewal() {
	printf("the leader confirms another renewal\n")
	leader[CURRENT].deadline = LONGEST
}

// Go: session.Renew, session.renewed
inline receiveConfirmation() {
	printf("the holder receives the confirmation\n")
	until = max(until, requested - age)
#ifdef LAG_RESTARTS
	when (grant == REPORTED) lag = LAG done
#endif
	when (namesGrant && grant == COMMITTED)
		grant = REPORTED
		lag = LAG
	done
	forgetRequest()
}

// The holder of another lock releases it, and this session is next in the queue.
// Go: state.leave
inline commitGrant() {
	printf("another lock is granted to the session\n")
	grant = COMMITTED
}

// Go: state.Apply
inline applyGrant() {
	printf("the node applies the grant\n")
	grant = APPLIED
	namesGrant = false
	lag = 0
	unused = 0
}

// A leader proposes the end of the session. The entry of a deposed one is never committed.
// Go: consensus.expireSessions, consensus.proposeEntry
inline proposeEnd(l) {
	printf("leader[%d] proposes the end\n", l)
	leader[l].ending = true
	leader[l].deadline = 0
	endProposed = endProposed || l == CURRENT
}

// A holder that has lost its session ends it with a command, after the grace.
// Go: session.keepSession
inline endLostSession() {
	printf("the holder proposes the end\n")
	endProposed = true
}

// The end is committed, and the next contender holds the lock.
// Go: state.endSession
inline commitEnd() {
	printf("the end is committed\n")
	check(holderStopsFirst, working == 0)
	ended = true
}

// A voter becomes leader and applies the first entry of its term. An end that was proposed before
// is overwritten here; otherwise commitEnd has come first.
// Go: consensus.newLeader, consensus.beginLeading
inline beginLeading(v) {
	printf("voter %d begins to lead\n", v)
#if defined(CLOCKS) && !defined(STALLS)
	leader[DEPOSED].leads = true
	leader[DEPOSED].deadline = leader[CURRENT].deadline
	leader[DEPOSED].ending = leader[CURRENT].ending
	leader[DEPOSED].renewal = leader[CURRENT].renewal
	leader[DEPOSED].received = leader[CURRENT].received
#endif
	newLease(CURRENT)
	endProposed = false
	unused = 0

	leaderID = v
	for (i : 0 .. N - 1) {
		contact[i].counted = 0
	}
	skip // a d_step must not end with a loop
}

// The holder's process dies, and its work with it (S14).
// Go: none
inline crash() {
	printf("the holder crashes\n")
	alive = false
	working = 0
	stopHolding()
}

// The holder starts again, registers, and takes the lock with a new session. The registration ends
// the former session, and entries about that one have no effect on the new one.
// Go: state.register, session.openSession, session.Track
inline restart() {
	printf("the holder restarts\n")
	incarnation++
	registered = incarnation
	alive = true
	holds = true
	until = SHORTEST - GRACE
	working = GRACE
	newLease(CURRENT)
	endProposed = false
}

// Voter v is connected to the holder again. At the leader that refutes all reports.
// Go: consensus.connected, consensus.attach, crash.HeardOf, crash.Refute
inline reconnect(v) {
	printf("voter %d is connected\n", v)
	contact[v].incarnation = incarnation
	contact[v].connected = true
	contact[v].lost = false
	for (i : 0 .. N - 1) {
		when (v == leaderID) contact[i].counted = 0 done
	}
	skip
}

// The connection is closed or reset from the other side.
// Go: consensus.connectionLost
inline connectionClosed(v) {
	printf("voter %d: connection closed\n", v)
	contact[v].connected = false
	contact[v].lost = true
}

// The connection ends because nothing was acknowledged.
// Go: consensus.connectionLost, link.TimedOut
inline connectionTimedOut(v) {
	printf("voter %d: connection timed out\n", v)
	contact[v].connected = false
#ifdef TIMEOUT_IS_EVIDENCE
	contact[v].lost = true
#endif
}

// The holder is an observer, hears nothing from voter v, says so, and closes the connection.
// Go: feed.ReadAll, consensus.detach
inline observerHangsUp(v) {
	printf("voter %d: the observer hangs up\n", v)
	contact[v].connected = false
#ifdef SILENCE_NOT_ANNOUNCED
	contact[v].lost = true
#endif
}

// The holder says that a new sentinel is direct. That voids a FIN. Other contact does too, which only
// removes behaviours.
// Go: link.judgeSentinel, crash.sentinelOpened
inline openSentinel(v) {
	printf("voter %d: a direct sentinel is open\n", v)
	contact[v].sentinel = incarnation
	contact[v].fin = 0
}

// The sentinel ends with a FIN and no goodbye.
// Go: link.KeepSentinel, crash.sentinelEnded
inline sentinelGetsFIN(v) {
	printf("voter %d: FIN on the sentinel\n", v)
	contact[v].fin = contact[v].sentinel
	contact[v].sentinel = 0
}

// A firewall resets the sentinel, or its keep-alives time out.
// Go: link.KeepSentinel
inline sentinelIsReset(v) {
	printf("voter %d: the sentinel is reset\n", v)
#ifdef RESET_IS_FIN
	contact[v].fin = contact[v].sentinel
#endif
	contact[v].sentinel = 0
}

// The live holder closes the sentinel, as when it lacks descriptors.
// Go: link.sayGoodbye
inline holderYields(v) {
	printf("voter %d: the holder closes the sentinel\n", v)
#ifdef NO_GOODBYE
	contact[v].fin = contact[v].sentinel
#endif
	contact[v].sentinel = 0
}

// A new sentinel passes a proxy that changes the source port, and that dies later.
// Go: link.judgeSentinel, crash.sentinelOpened
inline proxyDies(v) {
	printf("voter %d: a sentinel passes a proxy, which dies\n", v)
	contact[v].sentinel = 0
#ifdef PROXY_IS_DIRECT
	contact[v].fin = incarnation
#else
	contact[v].fin = 0
#endif
}

// A probe at the address of the lost connection is refused after a FIN, or finds another incarnation
// there.
// Go: crash.Probe, crash.refusalCounts, crash.report
#ifdef REFUSAL_IS_CRASH
#define refusalCounts(v) true
#else
#define refusalCounts(v) (contact[v].fin == contact[v].incarnation)
#endif
inline probeRefused(v) {
	printf("voter %d: probe refused\n", v)
	contact[v].report = contact[v].incarnation
}

// The leader receives a report, perhaps a late one. It ends the session if it and a majority have
// reported the incarnation that owns it. Reports do not expire here, which only adds behaviours.
// Go: consensus.crashReported, consensus.endCrashedSessions
#ifdef ANY_INCARNATION
#define hasReported(v) (contact[v].counted != 0)
#else
#define hasReported(v) (contact[v].counted == registered)
#endif
inline receiveReport(v) {
	printf("the leader receives the report of voter %d\n", v)
	contact[v].counted = contact[v].report
	contact[v].report = 0

	reports = hasReported(0) + hasReported(1) + hasReported(2)
#ifdef LEADER_REPORT_SUFFICES
	reports = N
#endif
	when (hasReported(leaderID) && reports > N / 2) proposeEnd(CURRENT) done
}

// Behaviour

#ifdef RENEW_ALONE
#define reachesMajority(l) true
#else
#define reachesMajority(l) ((l) == CURRENT)
#endif

#define STEPS_OF_LEADER(l) \
	:: d_step { leader[l].leads && requested > 0 -> receiveRenewal(l) } \
	:: d_step { leader[l].renewal == RECEIVED && reachesMajority(l) -> answerRound(l) } \
	:: d_step { leader[l].renewal == ROUND_DONE -> confirmRenewal(l) } \
	:: d_step { leader[l].leads && leader[l].deadline == 0 -> proposeEnd(l) }

#define isGone(v)     (!alive || contact[v].incarnation != incarnation)
#define isOrphaned(v) (!alive || contact[v].sentinel != incarnation)

#ifdef EARLIER_RELEASE
#define STEPS_OF_CONNECTIONS(v) \
	:: d_step { alive && !contact[v].connected -> reconnect(v) } \
	:: d_step { contact[v].connected && (isGone(v) || forgesResets(v)) -> connectionClosed(v) } \
	:: d_step { contact[v].connected -> connectionTimedOut(v) } \
	:: d_step { contact[v].connected && !isGone(v) -> observerHangsUp(v) } \
	:: d_step { contact[v].lost && (isGone(v) || forgesRefusals(v)) -> probeRefused(v) }
#else
// This is the worst case, which also has fewer states: each connection is reset at once, and any
// probe may be refused.
#define STEPS_OF_CONNECTIONS(v) \
	:: d_step { alive -> reconnect(v); connectionClosed(v) } \
	:: d_step { refusalCounts(v) || alive && isGone(v) -> probeRefused(v) } \
	:: d_step { alive -> openSentinel(v) } \
	:: d_step { alive -> proxyDies(v) } \
	:: d_step { contact[v].sentinel != 0 && (isOrphaned(v) || forgesFIN(v)) -> sentinelGetsFIN(v) } \
	:: d_step { contact[v].sentinel != 0 -> sentinelIsReset(v) } \
	:: d_step { !isOrphaned(v) -> holderYields(v) }
#endif

#define STEPS_OF_VOTER(v) \
	STEPS_OF_CONNECTIONS(v) \
	:: d_step { contact[v].report != 0 -> receiveReport(v) } \
	:: d_step { beginLeading(v) }

init {
	d_step { leader[CURRENT].leads = true; newLease(CURRENT) }
#ifdef EARLIER_RELEASE
	if
	:: othersGetResets = true
	:: othersGetResets = false
	fi
#elif defined(CRASHES)
	d_step { connectionClosed(0); connectionClosed(1); connectionClosed(2) }
#endif

	do
#ifdef CLOCKS
	:: d_step { tick(1, 1) }
#if DRIFT > 0
	:: d_step { phase == 0 -> tick(0, 1) }
	:: d_step { phase == 0 -> tick(1, 2) }
	:: d_step { phase == 0 -> tick(0, 2) }
#endif
	:: d_step { mayRenew -> requestRenewal(false) }
#ifdef STALLS
	:: d_step { grant == NO_GRANT -> commitGrant() }
	:: d_step { isBehind -> applyGrant() }
	:: milestone("the lease of a node that is behind expires", isLate && leader[CURRENT].ending)
	:: milestone("a node renews after it has applied", grant == APPLIED && confirmed)
	:: milestone("two TTLs and LAG are not enough", unused > 2 * TTL + LAG)
#else
	:: d_step { holds -> requestRenewal(true) }
	:: d_step { !leader[CURRENT].ending -> confirmOtherRenewal() }
	:: milestone("an age moves the deadline", age > 0 && requested - age > until)
	STEPS_OF_LEADER(DEPOSED)
	:: milestone("renewals keep a session beyond the lease of a deposed leader",
		holds && leader[DEPOSED].ending)
#endif
	:: d_step { confirmed -> receiveConfirmation() }
	:: d_step { alive && working == 0 -> endLostSession() }
	STEPS_OF_LEADER(CURRENT)
	:: d_step { beginLeading(leaderID) }
	:: milestone("a lease expires", leader[CURRENT].ending && alive)
#endif
#ifdef CRASHES
	STEPS_OF_VOTER(0)
	STEPS_OF_VOTER(1)
	STEPS_OF_VOTER(2)
	:: d_step { alive -> crash() }
	:: d_step { !alive && incarnation < INCARNATIONS -> restart() }
	:: milestone("a crash is detected", endProposed && hasReported(leaderID) && !alive && incarnation == 1)
	:: milestone("a live holder is reported", holds && hasReported(0))
#endif
	:: atomic { d_step { endProposed -> commitEnd() }; break }
	od

	milestone("the lock passes on", ended)
}

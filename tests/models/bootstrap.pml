// Finding or forming a cluster, with wiped disks, outdated lists, observers and the listening
// window (S1, S3, S20).
//
// The nodes A, B and C start with empty disks. A has the lowest PID, and coordinates. Each has a
// peers list of the first one, two or three nodes. Any node may restart or lose its disk, any
// request may be lost, and the answers of one round may have any age.
//
// Properties:
//   oneCluster      no node becomes a member of one cluster while a member or an observer of
//                   another one is left
//   raftIDUsedOnce  no empty disk gets a Raft ID under which votes may have counted
//   noForeignJoin   no node joins a cluster that only has its name and address in common with it
//
// Assumed: With outdated lists, a member or an observer runs or is starting when one of the new
// voters starts. The member or observer lists and reaches the new node, notices a silent host
// within the listening window, and runs until the node has saved that it has met a cluster. The
// comparison of two lists is right.
//
// Left out: five voters, BootstrapVoters, NoBootstrap, damaged and copied disks, addresses and
// gossip, lists with another first peer, the 30 s after which a doubt ends, and the halt of a
// cluster of one. The model shows that a cluster can form, not that it always does.
//
// Faults that a switch brings back:
//   NO_LISTENING             Empty nodes with an outdated list form a cluster at once, before a
//                            member can dial them. Fixed by 10ecb3d6.
//   SOLE_VOTER_NOT_WAITING   The first of two peers forms a cluster while the other one, a member,
//                            is silent. Fixed by 10ecb3d6.
//   JOIN_DOES_NOT_EXTEND     A member that starts with Join asks its contact for as long as that
//                            one listens, and dials it too late. Fixed by 155db93e.
//   HOST_NAME_NOT_KNOWN      The same for a member that is listed by host name, whose request does
//                            not show that it has run before. Fixed by bb70d812.
//   NO_GREETING              The same for a member whose contact is another node. Fixed by
//                            ca0aa283.
//   OBSERVER_DIALS_LATE      An observer tries a voter's old address for five seconds before its
//                            name.
//   SILENCE_IS_CONNECTED     A member or an observer does not dial a node while its silent
//                            connection to the node's former host lasts.
//   SILENCE_STRETCHES        A member notices that silence by Raft's time-outs, which grow on a slow
//                            cluster.
//   CALLER_IS_TRUSTED        A node at a reused address joins any cluster that dials it.
//
// A switch that breaks a rule, to show that the model needs it:
//   NO_UNUSED_CHECK          A promised record is completed although most voters have new disks.

#include "common.h"

// Bounds

// FIRST_START: no cluster exists at first. Lists may grow, but name all members, so that safety
// must not depend on time: no node listens or dials.
//
// REBUILT: the lists are outdated, and a node that they do not name, the caller, has outlived the
// disks of A, B and C. It dials one of them, the target.
#if !defined(FIRST_START) && !defined(REBUILT)
#error "define FIRST_START or REBUILT"
#endif
#ifndef WIPES
#define WIPES 3
#endif

#define N 3
#define A 0
#define B 1
#define C 2
#define name(n) ('A' + (n))

// Times are in ticks of one second. A timer of n ticks runs for n-1 to n seconds.
#if defined(FIRST_START) || defined(NO_LISTENING)
#define LISTEN 0
#else
#define LISTEN 2 // listenTime
#endif
#define JOIN_PATIENCE 3 // a member with Join asks for two seconds before it starts with its state
#ifdef SILENCE_IS_CONNECTED
#define NOTICE 3
#elif defined(SILENCE_STRETCHES)
#define NOTICE 2
#else
#define NOTICE 1 // a running caller finds that the target's former host has gone
#endif
#ifdef OBSERVER_DIALS_LATE
#define OBSERVER_DELAY 5
#else
#define OBSERVER_DELAY NOTICE
#endif

// State

// Clusters are numbered, and 0 means none. The caller's cluster has no record here.
#define CALLERS_CLUSTER (WIPES + 2)
typedef Record {
	byte voters    // how many: 1 or 3
	byte disk[N]   // Member.Directory
	byte counted   // for the property: the voters whose votes may have counted
}
Record record[WIPES + 2]
byte records

typedef Node {
	byte listed     // the length of its peers list

	byte disk       // Identity.Directory: how often it was wiped
	bool seen       // Identity.Seen
	byte promise    // Identity.Promise
	byte cluster    // Identity.Record
	bool isFirst    // it has its Raft ID from the record

	byte listening  // timer
	bool dialled    // the caller's cluster expects it
	bool toldCommit // it has heard that its promise is committed, and not saved that yet
}
Node node[N]
byte wipes

// What B and C have answered in A's round, and A's requests for promises that are on their way.
typedef Report {
	bool answered
	bool knowsCluster
	bool agrees // it has A's list, and does not listen
	byte disk
	byte promise
}
Report report[N]
typedef Request {
	byte promise
	byte disk
}
Request request[N]

mtype = {
	MEMBER,           // it runs
	ASKS_TARGET,      // a member that starts with Join, and has the target as its contact
	ASKS_BY_NAME,     // the same, listed by host name
	GREETS_TARGET,    // a member that starts with Join, and has the target among its first peers
	OBSERVER,         // it runs, and hears no voter
	STRANGER          // a member of another cluster, whose list has the target's name and address
}
mtype caller // 0 if there is none
byte target
bool calling  // the caller runs, and its list has the target
byte delay    // timer: until its first dial
bool overdue  // it has not acted since the last tick

hidden byte i, first, replaced, lost, ok, promised
hidden byte oneCluster, raftIDUsedOnce, noForeignJoin

#define votersOf(n)     (node[n].listed == 3 -> 3 : 1)
#define mayJoin(n)      (node[n].promise == 0 && node[n].cluster == 0)
#define knowsCluster(n) (mayJoin(n) && (node[n].seen || node[n].dialled))
#define isFree(n)       (mayJoin(n) && !knowsCluster(n))

// Helpers

inline forgetReport(m) {
	report[m].answered = false
	report[m].knowsCluster = false
	report[m].agrees = false
	report[m].disk = 0
	report[m].promise = 0
}

inline endRound(n) {
	when (n == A) forgetReport(B); forgetReport(C) done
}

inline becomeMember(n, id) {
	check(noForeignJoin, id != CALLERS_CLUSTER || caller != STRANGER)
	check(oneCluster, id == CALLERS_CLUSTER || caller == 0 || caller == STRANGER)
	for (i : A .. C) {
		check(oneCluster, node[i].cluster == 0 || node[i].cluster == id)
	}

	node[n].cluster = id
	node[n].promise = 0
	node[n].seen = false
	node[n].listening = 0
	node[n].dialled = false
	node[n].toldCommit = false
	endRound(n)
}

// Actions

// A node starts, or starts again.
// Go: bootstrap.New
inline start(n) {
	printf("%c starts\n", name(n))
	node[n].listening = (mayJoin(n) -> LISTEN : 0)
	node[n].dialled = false
	node[n].toldCommit = false
	endRound(n)
}

// A node loses its disk, and starts with an empty one.
// Go: bootstrap.load
inline wipe(n) {
	printf("%c loses its disk\n", name(n))
	wipes++
	node[n].disk++
	node[n].seen = false
	node[n].promise = 0
	node[n].cluster = 0
	node[n].isFirst = false
	start(n)
}

// Go: bootstrap.SetPeers
inline growList(n) {
	node[n].listed++
	printf("%c lists %d peers\n", name(n), node[n].listed)
	endRound(n)
}

// A asks a peer that is not a member.
// Go: bootstrap.poll, bootstrap.report
inline poll(m) {
	printf("A asks %c\n", name(m))
	report[m].answered = true
	report[m].knowsCluster = knowsCluster(m)
	report[m].agrees = node[m].listed == node[A].listed && node[m].listening == 0
	report[m].disk = node[m].disk
	report[m].promise = node[m].promise
}

// A member answers a node that has promised nothing. That node saves that it has met a cluster.
// Go: bootstrap.find, bootstrap.note, bootstrap.saveSeen
inline meetCluster(n) {
	printf("%c has met a cluster\n", name(n))
	node[n].seen = true
}

// Go: bootstrap.join, bootstrap.handleAdmit
inline join(n, id) {
	printf("%c joins cluster %d\n", name(n), id)
	becomeMember(n, id)
}

// The result "form": nothing says that a cluster exists, and the only voter has all answers.
#ifdef SOLE_VOTER_NOT_WAITING
#define objects(m) (report[m].knowsCluster)
#else
#define objects(m) ((m) < node[A].listed && (!report[m].answered || report[m].knowsCluster))
#endif
#define findsNoCluster (isFree(A) && node[A].listening == 0 && !objects(B) && !objects(C))

// A creates a record and promises it, if all voters are free and have its list.
// Go: bootstrap.find, bootstrap.objections, bootstrap.decideFree, bootstrap.create
#define isReady(m) (votersOf(A) == 1 || report[m].agrees && report[m].promise == 0)
inline create() {
	records++
	printf("A creates cluster %d with %d voters\n", records, votersOf(A))
	record[records].voters = votersOf(A)
	record[records].disk[A] = node[A].disk
	when (votersOf(A) == 3)
		record[records].disk[B] = report[B].disk
		record[records].disk[C] = report[C].disk
	done

	node[A].promise = records
	endRound(A)
}

// Sets ok if A may complete a record: all its voters can promise it, and if one of them has a new
// disk, most have not.
// Go: bootstrap.decideCompletion, bootstrap.obstacle, bootstrap.checkUnused
inline decideCompletion(id) {
	ok = true
	lost = record[id].disk[A] != node[A].disk
	replaced = lost && node[A].promise == 0
	for (i : B .. record[id].voters - 1) {
		ok = ok && report[i].answered && !report[i].knowsCluster &&
			(report[i].promise == 0 || report[i].promise == id)
		when (record[id].disk[i] != report[i].disk)
			lost++
			replaced = replaced || report[i].promise == 0
		done
	}
#ifndef NO_UNUSED_CHECK
	ok = ok && (!replaced || lost <= record[id].voters / 2)
#endif
}

// A has an empty disk, and promises the record that other voters have promised.
// Go: bootstrap.decideForming, bootstrap.bind
inline adopt() {
	promised = max(report[B].promise, report[C].promise)
	decideCompletion(promised)
	when (ok)
		printf("A adopts cluster %d\n", promised)
		node[A].promise = promised
		endRound(A)
	done
}

// A node commits the record that it has promised. From now on Raft runs among the first members.
// Go: bootstrap.install
inline install(n) {
	promised = node[n].promise
	printf("%c installs cluster %d\n", name(n), promised)
	check(raftIDUsedOnce, !has(record[promised].counted, n))
	becomeMember(n, promised)
	node[n].isFirst = true

	first = 0
	for (i : A .. C) {
		when (node[i].isFirst) first = first | only(i) done
	}
	when (size(first) > record[promised].voters / 2)
		record[promised].counted = record[promised].counted | first
	done
}

// A asks for the missing promises, or commits if it has all.
// Go: bootstrap.decideBound, bootstrap.complete
inline complete() {
	promised = node[A].promise
	decideCompletion(promised)
	when (ok)
		for (i : B .. record[promised].voters - 1) {
			when (report[i].promise == 0)
				printf("A asks %c for its promise\n", name(i))
				request[i].promise = promised
				request[i].disk = report[i].disk
				ok = false
			done
		}
		if
		:: ok -> install(A)
		:: else -> endRound(A)
		fi
	done
}

// A request for a promise arrives, perhaps after A has lost its disk.
// Go: bootstrap.handlePromise, bootstrap.objection
inline handlePromise(m) {
	when (request[m].disk == node[m].disk && isFree(m))
		printf("%c promises cluster %d\n", name(m), request[m].promise)
		node[m].promise = request[m].promise
		node[m].listening = 0
	done
	request[m].promise = 0
	request[m].disk = 0
}

// A node hears from a member that its promise is committed.
// Go: bootstrap.handle, bootstrap.decideBound
inline hearOfCommit(n) {
	printf("%c hears of the commit\n", name(n))
	node[n].toldCommit = true
}

// A second passes. In each whole second the caller acts at least once.
// Go: bootstrap.listening
inline tick() {
	printf("tick\n")
	for (i : A .. C) {
		node[i].listening = max(node[i].listening - 1, 0)
	}
	delay = max(delay - 1, 0)
	overdue = calling
}

// Before its first dial, a member that is starting asks the target to join, or greets it. The
// target then listens longer.
// Go: endpoint.greet, raftnode.join, raftnode.greeted, bootstrap.add
inline greet() {
	ok = caller != MEMBER && caller != OBSERVER
#ifdef JOIN_DOES_NOT_EXTEND
	ok = ok && caller != ASKS_TARGET
#endif
#ifdef HOST_NAME_NOT_KNOWN
	ok = ok && caller != ASKS_BY_NAME
#endif
#ifdef NO_GREETING
	ok = ok && caller != GREETS_TARGET
#endif
	when (ok && node[target].listening > 0)
		printf("the caller greets %c\n", name(target))
		node[target].listening = 2 * LISTEN
	done
	overdue = false
}

// Go: raftnode.announce, raftnode.unconnected, raftnode.announceObserver, raftnode.Heard
// Go: raftnode.silentPeers, bootstrap.Hear
inline dial() {
	printf("the caller dials %c\n", name(target))
	node[target].dialled = mayJoin(target)
	overdue = false
}

// The target weighs the dial and the caller's answer. A stranger has the names of its list at other
// addresses: the target waits while that cluster expects it, and forgets it afterwards. The model
// assumes that the comparison of the lists is right; see trustsCaller.
// Go: bootstrap.find, bootstrap.weigh, bootstrap.mismatch, bootstrap.expects, bootstrap.note
inline weighCaller() {
	if
	:: caller == STRANGER && !calling ->
		printf("%c is no longer expected\n", name(target))
		node[target].seen = false
		node[target].dialled = false
	:: else -> meetCluster(target)
	fi
}

// The caller stops, or a stranger's cluster removes the target from its list.
// Go: none
inline stopCalling() {
	printf("the caller stops dialling\n")
	calling = false
	overdue = false
}

// Behaviour

// The documented limit of REBUILT: the caller of the nodes' own cluster runs from the moment at
// which the target starts, reaches it, and does not stop before the target has saved that.
#define isRemembered(n) (node[n].seen || node[n].cluster != 0)
#define mayStartEmpty(n) (caller == 0 || caller == STRANGER || n != target || calling)
#define mayStopCalling  (caller == STRANGER || isRemembered(target))

#ifdef CALLER_IS_TRUSTED
#define trustsCaller (caller != OBSERVER)
#else
#define trustsCaller (caller != OBSERVER && caller != STRANGER)
#endif

// Steps in which this node asks the member m. A's list stands for the cluster's.
#define isMember(m) (m < node[me].listed && node[m].cluster != 0)
#define STEPS_WITH(m) \
	:: d_step { isMember(m) && mayJoin(me) && !node[me].seen -> meetCluster(me) } \
	:: d_step { isMember(m) && mayJoin(me) && node[me].seen && me < node[A].listed -> \
		join(me, node[m].cluster) } \
	:: d_step { node[me].promise != 0 && node[m].cluster == node[me].promise -> hearOfCommit(me) }

#define isPolled(m) (m != A && m < node[A].listed && node[m].cluster == 0 && node[A].cluster == 0)

proctype peer(byte me) {
	do
	STEPS_WITH(A)
	STEPS_WITH(B)
	STEPS_WITH(C)
	:: d_step { node[me].toldCommit -> install(me) }
	:: d_step { request[me].promise != 0 -> handlePromise(me) }
	:: d_step { isPolled(me) -> poll(me) }
	:: d_step { mayStartEmpty(me) || isRemembered(me) -> start(me) }
	:: d_step { mayStartEmpty(me) && wipes < WIPES -> wipe(me) }
#ifdef FIRST_START
	:: d_step { node[me].listed < N -> growList(me) }
#endif
	od
}

#define hasPromises (votersOf(A) == 3 && report[B].promise + report[C].promise > 0)

init {
	atomic {
#ifdef FIRST_START
		node[A].listed = 1; node[B].listed = 2; node[C].listed = 3
#else
		if
		:: node[A].listed = 1
		:: node[A].listed = 2
		:: node[A].listed = 3
		fi
		node[B].listed = max(node[A].listed, 2)
		node[C].listed = N
		select (target : A .. votersOf(A) - 1)
		if
		:: caller = MEMBER; delay = NOTICE
		:: caller = ASKS_TARGET; delay = JOIN_PATIENCE
		:: caller = ASKS_BY_NAME; delay = JOIN_PATIENCE
		:: caller = GREETS_TARGET; delay = JOIN_PATIENCE
		:: caller = OBSERVER; delay = OBSERVER_DELAY
		:: node[target].listed > 1 -> caller = STRANGER // one name is too little to compare lists
		fi
		calling = true
		printf("the caller is %e, and its target %c\n", caller, name(target))
#endif
		d_step { start(A); start(B); start(C) }
		run peer(A); run peer(B); run peer(C)
	}

	do
	:: d_step { findsNoCluster && isReady(B) && isReady(C) -> create() }
	:: d_step { findsNoCluster && hasPromises -> adopt() }
	:: d_step { node[A].promise != 0 -> complete() }
#ifdef FIRST_START
	:: milestone("three voters form a cluster",
		node[A].isFirst && node[B].isFirst && node[C].isFirst)
	:: milestone("A completes a record of its former disk",
		node[A].isFirst && record[node[A].cluster].disk[A] != node[A].disk)
	:: milestone("a wiped voter joins as a new member", node[A].cluster != 0 && !node[A].isFirst)
#else
	:: d_step { !overdue -> tick() }
	:: d_step { calling && delay > 0 -> greet() }
	:: d_step { calling && delay == 0 -> dial() }
	:: d_step { node[target].dialled -> weighCaller() }
	:: d_step { node[target].dialled && node[target].seen && calling && trustsCaller ->
		join(target, CALLERS_CLUSTER) }
	:: d_step { calling && mayStopCalling -> stopCalling() }
	:: milestone("all nodes return to their cluster",
		node[A].cluster == CALLERS_CLUSTER && node[C].cluster == CALLERS_CLUSTER)
	:: milestone("an observer makes a node wait", caller == OBSERVER && node[target].seen)
	:: milestone("a cluster forms beside a stranger", node[target].isFirst)
#endif
	od
}

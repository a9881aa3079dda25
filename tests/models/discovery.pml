// The step before the bootstrap: nodes with Config.Expect produce their first peers list (S1).
//
// There are more nodes than expected. DNS gives each node any part of them in each round, and any
// of these may be silent. Nodes know each other by name, so a return at a new address is a restart
// and a change of DNS. A restart keeps only the recorded set. The model keeps nothing else, so any
// node may restart between any two steps. It also lets the first node of a set believe that the
// others have found the same nodes, as outdated reports could say.
//
// bootstrap.pml shows that one list gives one cluster. Here a cluster forms as soon as a node starts
// with a list.
//
// Properties:
//   oneCluster   no node starts with a new list while a cluster exists
//   noDeadlock   if sets are begun and no disk is lost, one of them can be completed
//
// Assumed: At the first start there are fewer than twice the expected nodes. After disks are lost,
// every answer of DNS has a member, which may be silent.
//
// Left out: observers, address families, and disks that are lost before the cluster has formed. A
// return at a new address is only a restart and a change of DNS.
//
// Switches that break a rule, to show that the model needs it:
//   SILENCE_IS_ABSENCE   Nodes leave out an address that does not answer.
//   SET_NOT_DURABLE      A restart loses the recorded set.
//   START_AT_ONCE        A node starts before the others have recorded the set.
//   ANY_ORDER            A node records a set before the nodes that precede it.
//
// A switch that shows the stated limit:
//   DNS_OMITS_MEMBERS    DNS leaves out all members of the cluster that is cut off.

#include "common.h"

// Bounds

// FIRST_START: all nodes are empty. EMPTIED: all are members, all but one may lose their disks, and
// DNS always has one member.
#if !defined(FIRST_START) && !defined(EMPTIED)
#error "define FIRST_START or EMPTIED"
#endif
#define N 5
#define EXPECT 3
#define ALL (only(N) - 1)

// State

byte recorded[N] // the set on each disk, 0 if there is none
byte members
byte list        // with which the cluster has formed

byte n, resolved, answering // of one round

hidden byte i, oneCluster, noDeadlock

#define holds(k, set) ((recorded[k] == (set)) << (k))
#define holders(set)  (holds(0, set) | holds(1, set) | holds(2, set) | holds(3, set) | holds(4, set))
#define within(a, b)  (((a) & ~(b)) == 0)
#define before(set)   ((set) & (only(n) - 1))
#define isOpen(set)   ((set) != 0 && within(set, holders(set) | holders(0)))

#ifdef ANY_ORDER
#define isTurn(set) true
#else
#define isTurn(set) within(before(set), holders(set))
#endif
#ifdef START_AT_ONCE
#define isComplete(set) true
#else
#define isComplete(set) within(set, holders(set) & answering)
#endif
#ifdef SILENCE_IS_ABSENCE
#define allAnswer true
#else
#define allAnswer (answering == resolved)
#endif
#if defined(EMPTIED) && !defined(DNS_OMITS_MEMBERS)
#define withinLimit ((resolved & members) != 0)
#else
#define withinLimit true
#endif

// Actions

// Go: discovery.poll, discovery.ask
inline ask(k) {
	if
	:: resolved = resolved | only(k); answering = answering | only(k)
	:: k != n -> resolved = resolved | only(k)
	:: k != n
	fi
}

// Reports of empty disks may be outdated, so this node does not notice other sets.
// Go: discovery.decide, discovery.objections, discovery.missing, startlist.record
inline record() {
	for (i : 0 .. N - 1) {
		when (recorded[n] == 0 && has(recorded[i], n) && within(recorded[i], answering) && isTurn(recorded[i]))
			recorded[n] = recorded[i]
		done
	}
	when (recorded[n] == 0 && size(answering) >= EXPECT && before(answering) == 0)
		recorded[n] = answering
	done
	check(noDeadlock, members != 0 || holders(0) == ALL || isOpen(recorded[0]) || isOpen(recorded[1]) || isOpen(recorded[2]))
}

// Go: discovery.Run, discovery.advance, startlist.discoverOrJoin
inline decide() {
	if
	:: (answering & members) != 0 -> members = members | only(n)
	:: (answering & members) == 0 && allAnswer && recorded[n] == 0 -> record()
	:: (answering & members) == 0 && allAnswer && recorded[n] != 0 && isComplete(recorded[n]) ->
		check(oneCluster, members == 0 || list == recorded[n])
		list = recorded[n]
		members = members | only(n)
	:: else
	fi
}

// Behaviour

init {
#ifdef EMPTIED
	members = ALL
#endif
	do
	:: atomic {
		select (n : 0 .. 4)
		if
		:: !has(members, n) ->
			ask(0); ask(1); ask(2); ask(3); ask(4)
			d_step { when (withinLimit) decide() done; resolved = 0; answering = 0 }
#ifdef EMPTIED
		:: members != only(n) -> members = members & ~only(n); recorded[n] = 0
#endif
#ifdef SET_NOT_DURABLE
		:: members != 0 && !has(members, n) -> recorded[n] = 0
#endif
		:: else
		fi
		n = 0
	}
#ifdef FIRST_START
	:: milestone("all join after two sets were begun", members == ALL && recorded[0] != 0 && recorded[0] != list)
#else
	:: milestone("more disks are empty than nodes are expected", size(members) == 1)
#endif
	od
}

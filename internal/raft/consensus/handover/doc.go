// Package handover decides whether leadership moves, and to whom (S21, S22). Raft keeps a leader while a
// majority answers its heartbeats, even if it works badly. So the leader compares itself with the other
// voters. If none is better, nothing moves.
//
//	reason      the leader                    the successor                      after         account
//	NoMajority  reaches no majority           reaches one, and has the log       0.25 s        none
//	FewerLinks  misses a voter                reaches more, and has the log      budget        Links
//	SlowDisk    waits 1.25 s for its disk,    is any voter                       budget        Speed
//	            while a majority is ahead
//	Busy        runs 50 ms late or more       has a quarter of that delay, and   3 s + budget  Speed
//	                                          fast enough links and disk
//	Requested   stops, loses its vote, or     is among those that were named     no time       none
//	            was asked by an operator
//
// The first reason that is due applies. In a busy program, the times grow by scheduling delays. The first
// two reasons need a report that has arrived after their time. Busy also waits until all sessions would
// outlast the election. Its successor's latest fsyncs, within the last 30 s, may exceed the leader's by
// three of the leader's delays, and by 500 ms at most.
//
// A successor hears and answers the leader, has stored entries of its term, and does not stop. The best one
// has, in this order: the best verdict, a recent answer, the most links, the least scheduling delay,
// distance and fsync, the longest log.
//
// No move interrupts a transfer that can succeed, and a successor that answers gets time for a slow disk.
// If the leader's entries cannot reach the successor or a majority, the move is forced: it does not wait
// for the successor to catch up.
//
// The whole cluster shares one [Budget]. The first two moves of an account wait 0.25 s, and further
// ones 7 s, 30 s and five minutes. One move is forgotten every five minutes. A move counts once, when it
// begins: even one that fails has interrupted writes.
//
// The scripts in testdata show each row. Nothing here blocks, reads a clock, or is safe for concurrent use.
package handover

// Command overload measures what an overload costs the callers that do not cause it. It needs Linux.
// Run it in the bench directory:
//
//	go run ./overload           (three minutes)
//	go run ./overload -quick    (a smoke test without meaningful results)
//
// Each round starts new clusters of three processes: etcd, kith with callers inside its nodes, and
// kith with callers that use package client. A bulk write sets one of 128 keys to -value random bytes.
//
//   - Locks: 64 callers make bulk writes at the leader without a pause. At a follower, 100 callers
//     arrive each second, whether or not earlier ones have finished. Each acquires and releases a
//     lock of its own.
//   - Goodput: the capacity is the rate of 16 patient callers that make bulk writes at the leader.
//     Then callers arrive at five times that rate. Each makes up to three attempts of one second.
//     Only writes that succeed in time count.
//   - Listers: 16 callers put 100 bytes at the leader, first alone. Then four HTTP clients list and
//     decode 1,000 values of 1 KiB there, without a pause.
//
// Peak memory is the most that a node has had in a round (VmHWM), without GOMEMLIMIT.
package main

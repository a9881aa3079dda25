// Command web compares kith's rate limits and sessions with their counterparts for Redis. It needs
// Linux and Redis 7.2 or later. Run it with "make bench-web".
//
// # Systems
//
// kith has three voters, package ratelimit and module contrib/scs. Its 64 callers run in the leader's
// process; in the system "follower", they run in a follower's.
//
// Redis has a primary and two replicas, go-redis/redis_rate, and scs's goredisstore. Its 64 callers
// run in another process, with a connection each. "redis" has appendfsync always, and sends each
// write together with a WAITAOF for the primary and one replica. "redis-defaults" waits for no disk
// and no replica.
//
// # Rates
//
// Callers run in closed loops, and the systems take turns as in bench/kv. A call with an unexpected
// result ends the benchmark.
//
//   - "refused calls" come from one client that has used up its limit.
//   - "allowed calls" come from 10,000 random clients, which never reach their limit.
//   - "requests that load a session" pass through scs's LoadAndSave, without a socket, with the cookie
//     of one of 10,000 sessions. With IdleTimeout, each also writes its session. Only kith encrypts.
//
// # Floods
//
// 2,500 calls arrive in 2.5 s, at the three nodes in turn. The result is the growth of the Raft log,
// divided by the calls. In "a flood of one client", the limit is 10 calls per second. In "a flood of
// new clients", each call has another client, and the limiter admits 20 clients per minute.
//
// # Memory
//
// A new cluster gets 10,000 clients or sessions, and then 100,000. The result is the growth of the
// leader's live heap, which includes its history and its recent log, or of the used_memory of Redis's
// primary. "growth" divides the total at the second size by the total at the first.
//
// With -profile, each job writes a CPU profile.
package main

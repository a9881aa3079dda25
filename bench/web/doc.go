// Command web compares kith's rate limits and sessions with their counterparts for Redis. It needs
// Linux and Redis 7.2 or later. Run it with "make bench-web". Directory live has the benchmark of
// server-sent events.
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
//   - With "TouchAfter", kith's store has that option, set to a minute, so it writes each session at
//     most once in that time. Redis's store has no such option, and writes on each request. A session
//     has one value. With several, kith often has to decode it twice more, and gains less.
//
// # Floods
//
// 2,500 calls arrive in 2.5 s, at the three nodes in turn. The result is the growth of the Raft log,
// divided by the calls. In "a flood of one client", the limit is 10 calls per second. In "a flood of
// new clients", each call has another client, and the limiter admits 20 clients per minute.
//
// # Memory
//
// A new cluster gets 500,000 clients or sessions, in ten steps. After each, the benchmark reads the
// leader's live heap, or the used_memory of Redis's primary, and fits a line to the readings from the
// second step on. Its slope is the memory "of each further" item. Its "fixed part" is mostly kith's
// history and recent log, which stop growing. "growth" divides the last reading by the first.
//
// With -profile, each job writes a CPU profile.
package main

// Command kv compares kith's keys with dragonboat, hashicorp/raft, etcd and NATS JetStream, on one
// machine: three servers each, and each write is on the disks of a majority before it is acknowledged. It needs Linux. Run it in the
// bench directory:
//
//	go run ./kv           (half an hour)
//	go run ./kv -quick    (a minute; a smoke test without meaningful results)
//	go run ./kv -only 'puts leader' -rounds 1
//
// # Systems
//
// The callers of "kith" are goroutines in the process of a node, the leader or a follower, as in
// programs that embed kith. This saves a network hop, so compare it with "kith over HTTP" as well: its
// callers run in another process and use the HTTP API through fasthttp. The callers of etcd (gRPC) and
// NATS are in another process, too.
//
// etcd runs with default settings. Callers are spread over -conns connections, as in etcd's own
// benchmark. Linearizable reads are etcd's default reads, local reads its serializable reads.
//
// With -systems kith,etcd-json, etcd's callers use its HTTP API, as those of "kith over HTTP" do.
//
// NATS is a JetStream key-value bucket with three replicas in files and sync_interval: always. It has no
// linearizable reads. Its local reads are the client's direct gets.
//
// dragonboat and hashicorp/raft are libraries. Their state is a map, their callers run in the leader's
// process, and closed loops only put. The system dragonboat-tan, which -systems must name, has
// dragonboat's experimental log store. Otherwise dragonboat uses Pebble, Propose without deduplication,
// and a snapshot for each million entries. hashicorp/raft has boltdb without syncs of the free list, a
// log cache, and its largest batches.
//
// With -against, another build of this benchmark runs kith as the system "baseline". That shows what
// one change gains.
//
// No system encrypts its connections.
//
// # Method
//
// Callers run in closed loops and use random keys. For each case the systems alternate, and the
// report contains the median of all rounds, and that of their ratios with a 90 % interval.
// Other systems are paused with SIGSTOP meanwhile, and the
// disks are synchronized before the next measurement. CPU times include the servers and the callers.
//
// For "updates of one key", 64 callers at the leader increment one counter: with kith's Update, and
// with the STM of etcd's client at its default isolation.
//
// For "adds to one key", they use kith's Add, etcd's STM, and Redis's INCR through go-redis. "own-puts"
// are kith's puts at the same node. Redis has two replicas. "redis" has appendfsync always, and each
// INCR is sent together with a WAITAOF for the primary and one replica. "redis-defaults" waits for no
// disk and no replica.
//
// The "session keys" have names of 72 bytes, values of 8, and a TTL. The result is the growth of the
// leader's live heap, which includes its history and its recent log.
//
// For "leader killed", a caller writes through a follower, the leader is killed with SIGKILL, and the
// result is the time until a write that started later is acknowledged. Each write has a timeout of
// 50 ms, because etcd does not answer proposals that were lost with the leader.
//
// For "change to 99 % of 1000 watchers", 1,000 callers in one process watch a key of the leader, which
// changes seven times in each round. The result is the median of the times from the start of a put until
// 990 of them know of it. They share -conns clients; for kith, these use package client. In the line
// "with their own clients", each caller has a client and a connection, in both systems.
//
// For "list of 1000 keys" and the operations "of 1 MB", one caller uses package client or etcd's client at
// the leader, ten times in each round. The values are JSON text. Reads are linearizable, and the CPU time
// includes the three servers and the caller.
//
// For "allocations of a put", 256 callers at the leader do a tenth of -million puts. The result counts the
// objects that the three servers allocate meanwhile. "local lists" read 100 keys each, in kith only.
//
// For "CPU of a handover", 200 or 2,000 HTTP clients wait for one lock of the leader, and each closes its
// connection when it has the lock. The result is the leader's CPU time for 150 handovers, divided by 150.
// For "paused watchers", 200 HTTP clients watch a key and do not read for a second after it has received
// 1 MB. The result is the growth of the leader's anonymous resident memory.
//
// For "zones", further clusters of kith, etcd and dragonboat connect their servers through a relay
// that adds 2 ms to a round trip. Callers are beside their server. They arrive at random times, -rate
// per second, and latency counts from the planned start. The limit is the median round trip through
// the relay, and for a put also one fsync, and another round trip at a follower. A baseline must be
// built with the relay; copy this directory's module into the tree of an older release, and build with
// -tags baseline.
//
// For "large writes across zones", 40 puts of 500 KB per second arrive at the leader beside those reads.
// It only compares builds of kith.
//
// For "slow leader disk", the kernel holds each fsync of the leader's process for 200 ms. At a follower,
// 100 puts and 100 reads arrive per second, at random times. "sound" is kith without the delay.
//
// The "limit for one caller" is the median time of a write of 512 bytes with fdatasync, plus that of a
// round trip over loopback within one process. No system that replicates durably can be faster. The limit
// is measured alone, while the three nodes share one disk and wake each other across the CPUs.
//
// -extra also measures the memory of a million keys (anonymous resident
// pages after a garbage collection, without etcd's mapped database); the time from the start of a killed
// server until it has caught up; and for kith the slowest put while the leader makes a snapshot, the CPU
// time of a garbage collection in an idle follower, and the catch-up of a follower that has lost its state.
// "puts among a million keys" need a -time of several seconds, so that the windows contain collections.
// The keys are written in order, so neighbours are close in memory. With -shuffle they are written in
// random order, as hashes are, which makes a collection slower.
//
// # Results
//
// The table contains all measurements. Below it is a line for each metric and other system. A ratio
// above 1 means that kith is better.
package main

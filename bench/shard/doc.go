// Command shard measures what happens to shards and their callers when workers come and go, for
// kith, for mutexes in etcd, and for a gossip ring (grafana/ckit). It needs Linux. Run it in the
// bench directory:
//
//	go run ./shard -time 500ms      (about five minutes, as "make bench-shard")
//	go run ./shard -systems kith    (without the rivals)
//	go run ./shard -only restart    (only the rolling restart)
//	go run ./shard -only appends    (only the rates of journals)
//	go run ./shard -only 'state|appends|release'
//	go run ./shard -systems kith -only 'CPU per event|reads beside'
//	go run ./shard -quick           (a minute; a smoke test without meaningful results)
//
// # Systems
//
// Six worker processes share the shards. Each one also calls the owners of random keys at a
// constant rate. A call is repeated while it certainly has not run, and fails after a second.
//
//   - kith: each worker is a node with default settings, so its session has a TTL of five seconds.
//   - etcd: three more processes are the servers. Workers register under a lease with the smallest
//     TTL that etcd grants, two seconds. Rendezvous hashing over the registered workers says which
//     one takes the mutex of a shard, so the shards are spread, and few move. A worker tries again
//     every 20 ms while another one holds the mutex.
//   - ring: ckit with 512 tokens for each worker. A worker owns the shards that its own view of the
//     ring gives it. One that joins or leaves also notifies the other workers directly. ckit probes
//     every five seconds, which cannot be configured.
//
// The workers of etcd and of the ring call each other over HTTP/2. They finish their calls before
// they exit. The servers of etcd are never killed or restarted; kith's voters are workers, so they
// are.
//
// # Events
//
// A worker is killed, and then joins again. One is paused until the others own its shards, and
// then continued. All are restarted in an orderly way, one after the other. The worker that is
// killed or paused is not the Raft leader. The ring's kill and pause, which take longest, run at the
// same time in two rings.
//
// Each worker writes to a journal when it starts and stops serving a shard. A killed or paused
// worker serves nothing; after a pause it counts as an owner until it has noticed its loss. For
// each event the report has the longest total time that a shard had two owners, or none; the calls
// that failed, without those that the killed or paused worker made; the number of times that a
// shard got a new owner; and the spread, which is the difference between the most and the fewest
// shards of a worker afterwards. "owner killed" is the time until all shards are served again.
//
// # State
//
// In "takeover with state" each shard has 80 items, 10 KiB of JSON, and is served when they are
// decoded. kith's workers open a journal with a snapshot and 32 records. Those of etcd read one key
// after they have taken the mutex. The figure is the time from a kill until all shards are served
// again; then the benchmark checks that they have their items.
//
// In "appends" 64 callers in one worker replace items of 120 bytes through the journal of one shard, and in
// "appends on many shards" each through another shard. The rival "puts" writes the JSON of the same
// items with kv.IfHeld, each caller to a key of its own. The rival "same-keys" puts the keys that a
// journal writes: a new one for each event, and a snapshot of 10 KiB in place of every 64.
//
// In "appends with results and request IDs" the callers call one machine, with a random ID for each
// event; the rival "plain" is "appends". The worker is not the Raft leader. With -against, the only
// rival is "baseline": the same appends in a cluster of another build of this benchmark. Both clusters
// take turns.
//
// "CPU per event" is the user and system time of three nodes, for states from 1 KB to 5 MB. 1 or 64
// callers replace random items of one shard, in a map or in a slice beside a counter. In "reads beside
// writes", 8 callers use shard.Read while one caller writes. These figures need -only, and also compare
// with -against.
//
// # A bad release
//
// Five workers share the shards, and three of them make calls. The other two are restarted, one
// after the other, with a function that fails for every shard. The calls continue for 20 seconds
// after that. The figures are the calls that fail, and those that fail later than ten seconds after
// the first stop. With etcd the hash decides alone, so the shards of the two stay without an owner.
//
// # kith alone
//
// "calls by key" compares Call, for keys of other nodes, with Request to the same nodes. Memory,
// rebalancing time and idle CPU are measured with the given number of shards and with ten times as
// many. Memory is the growth of a worker's heap and stacks; the rebalancing time is from the start
// of the sixth worker's Run until the last shard has moved, and includes the 300 ms that a new worker
// waits. The idle CPU of both clusters is measured at the same time.
package main

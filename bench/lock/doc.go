// Command lock compares kith's locks and groups with etcd's package concurrency and ZooKeeper, on one
// machine: three servers each, and each change is on the disks of a majority before it is acknowledged.
// It needs Linux. Run it in the bench directory:
//
//	go run ./lock           (half an hour)
//	go run ./lock -quick    (a minute; a smoke test without meaningful results)
//	go run ./lock -only 'own lock' -systems kith,etcd
//
// It uses Debian's package of ZooKeeper (apt-get install zookeeper), and omits ZooKeeper if that is not
// installed.
//
// # Systems
//
// The callers of kith are goroutines in the processes of the nodes, as in programs that embed kith. Those
// of the other systems run in another process, which is connected to the same server.
//
// etcd runs with default settings and is used through Mutex, Session and Election of package concurrency.
// Callers with a lock each share -conns connections with a session each. Callers of the same lock have a
// session each, because etcd requires that.
//
// ZooKeeper has the settings of Debian's example, and syncs writes as by default. The client is
// go-zookeeper/zk with its recipe zk.Lock. Sessions are shared as with etcd.
//
// With -against, another build of this benchmark runs kith as the system "baseline".
//
// No system encrypts its connections.
//
// # Method
//
// Callers run in closed loops: they acquire a lock, release it immediately, and repeat that. The systems
// alternate, and the report contains the median of all rounds. Other systems are paused with SIGSTOP
// meanwhile. Each system runs a short load before the first measurement.
//
// "Own lock" means that each caller has a lock. All callers use the leader or, if the name says so, a
// follower. "One lock" means that all callers use the same lock. They are spread over the three servers
// and measured for twice as long. "Most/least" is the number of grants to the caller with the most,
// divided by that of the caller with the fewest.
//
// etcd hands over contended locks slowly for a known reason: a waiter watches the key of its predecessor
// from a revision in the past, and the server serves such watchers only every 100 ms.
//
// For "holder killed", a caller waits for a lock whose holder is killed with SIGKILL. The result is the
// time until the caller has the lock. Both use different followers. In kith the holder is a server. In
// etcd it is a process with an Election and the lowest TTL, 2 s, and in ZooKeeper a process with the
// lowest session timeout that the server accepts, 4 s. For "leader and holder killed" both die at the
// same time; in kith they are the same process. The waiters of etcd and ZooKeeper have long sessions.
// "Observer killed" is for kith alone: the holder is an observer that has just started.
//
// With -loaded-kills, holders of kith are killed while 64 callers on each node acquire and release
// locks of their own. The holder is a follower, the leader and an observer in turn. A takeover counts
// as having waited for the TTL if it takes more than half of it.
//
// The metrics with "silent" use SIGSTOP instead, -stops times, in clusters of their own. There kith
// and etcd have an election timeout of 100 ms, and so sessions of one second, the shortest of both.
//
// With -saturate, each node of such a cluster of kith holds a lock while two processes for each CPU
// run a busy loop. The result is how often a lock was lost.
//
// The metrics of groups use 1,000 groups with ten members each, which are spread over the three servers.
// Memory is the growth of a server's anonymous resident pages after a garbage collection. In kith that
// includes the members themselves. In the other systems a member is the key that their recipe for
// elections writes. ZooKeeper has no such metric, because the size of a JVM does not depend on its live
// data. "One leave" is the median time in which one of 200 members leaves through a follower.
//
// # Results
//
// The table contains all measurements. Below it is a line for each metric and other system. A ratio
// above 1 means that kith is better.
package main

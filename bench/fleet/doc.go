// Command fleet compares a cluster of three voters and 97 observers with one of three voters, and
// with three etcd servers and 97 processes that watch a key. Each node is a process on this
// machine, and kith has a cluster key. It needs Linux and about 3 GiB of memory. Run it in the
// bench directory:
//
//	go run ./fleet                  (less than three minutes)
//	go run ./fleet -observers 27    (a cluster of 30)
//	go run ./fleet -profile DIR     (also writes profiles of the voters and of one observer)
//	go run ./fleet -quick           (a smoke test without meaningful results)
//
// The three clusters run one after the other. In the results, "kith" is the fleet and "three" is the
// cluster without observers. A ratio above 1 means that the fleet is better.
//
// # Start
//
// All observers are started at once. The result is the time from the start of the first process
// until the last one is ready and holds a lock of its own, and so a session. Those that fail to
// start, end during the run, or lose their lock are counted.
//
// # Idle cost
//
// After -settle, CPU time is measured for -idle and divided by the number of nodes. Memory is the
// anonymous resident memory, without a forced garbage collection. Memory and descriptors are the
// mean of the observers, against the mean of the three voters of the small cluster. Each process
// includes the variables of etcd's packages; "memory of a process without a node" shows how much
// does not belong to kith.
//
// # Writes and reads
//
// One caller in the process of a voter writes a key, or reads it linearizably, for -time. The result
// is the median of three such windows. No observer watches that key.
//
// # A change reaches all
//
// Each observer watches a key, which the leader changes -changes times. A sample is the time from
// the start of a write until the last observer has received it. etcd's watchers are spread over its
// servers, its writer is a process with a connection to the leader, and it does not encrypt.
package main

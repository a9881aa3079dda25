// Command busy measures how many computing goroutines a program can have before it loses its locks.
//
// Three replicas with one processor each embed kith with default settings. Each holds a lock and
// shards of kith, and two locks of etcd, with TTLs of 5 s ("etcd") and of the default 60 s
// ("etcd-60s"). etcd's servers are processes of their own. A system survives a trial if no replica
// sees a loss.
//
// Each trial has new replicas. The trials begin with the highest load, and a system's figure is the
// first load that it survives, so the highest load is a lower bound. A ramp grows for 30 s, and then
// stays for longer than the system's session can last. A step stays for 15 s, which says nothing
// about a TTL of 60 s. Ramps end at 32, 64, 96, 128, 256 or 512 goroutines, and steps at 32, 48, 64, 96,
// 128 or 192.
//
// For the takeover, a replica of a calm cluster gets SIGSTOP. The TTL under load is the longest that
// a replica has reported in the ramp that kith has survived.
//
// The work is that of 48 shards for each processor, and of as many goroutines in three processes
// without kith. An operation hashes 256 KiB.
//
// With -load, the command makes one trial, and prints losses, probes and the findings of doctor:
//
//	make bench-busy ARGS='-load web -goroutines 300 -processors 2 -ramp 0s -hold 30s'
package main

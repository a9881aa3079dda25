// Command memory measures the peak memory of kith's nodes, and checks the sizing rule of
// docs/reference/limits.md. It needs Linux. Run it in the bench directory:
//
//	go run ./memory           (three minutes)
//	go run ./memory -quick    (a smoke test without meaningful results)
//
// Three nodes get -size MiB of state, with values of -value bytes. Then 64 callers in the leader's
// process overwrite random keys as fast as they can, until they have written as much as the state
// has, which causes snapshots. Meanwhile an HTTP client lists all keys with their values, again and
// again. Last, a follower is stopped with SIGSTOP while an eighth as much is written, twice. After a
// short pause it gets the entries that were queued for it, and after a long one a snapshot.
//
// The result is the highest resident memory that one of the processes has had (VmHWM). It is measured
// with Go's default garbage collector, and with the GOMEMLIMIT that suits a container of 1.5 times the
// state plus 64 MiB: nine tenths of that. The time of the writes shows what the limit costs.
package main

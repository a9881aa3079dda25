// Package growth measures how the cost of each public operation grows with its size.
//
//	make bench-growth
//	make bench-growth ARGS='-only semaphore'   (the rows that match a regular expression)
//	make bench-growth ARGS=-write              (also rewrites bench/results/growth.txt)
//
// Each row runs at a usual size n, and at 10 and 100 times that, each time on three new voters in
// virtual time, a millisecond apart. It reports the cost of one item for all nodes together:
// allocations, allocated bytes, bytes sent, log entries and CPU time. A cost is marked if it is more
// than three times the cost at a smaller size. The item is one of the n, or the single call that the
// row names beside them.
//
// The counts hardly depend on the machine. CPU time does, but it alone shows a scan that allocates
// nothing. It includes the simulated network and disks, so compare it only within a row. It is
// measured on one processor and without garbage collection.
//
// The benchmark is a test because virtual time needs one. Without -full, which make passes, each
// row runs only at its usual size.
package growth

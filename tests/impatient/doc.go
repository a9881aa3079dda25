// Package impatient checks that a caller that gives up breaks nothing. Each kind of blocking call has
// a row in a file calls_*_test.go. The tests make these calls with contexts that end at any moment.
// Afterwards every outcome must be true, and no slot, session, budget or goroutine may be left.
// Only a session whose own opening or closing was given up may wait for its TTL.
//
// A timer alone misses the window between a check of a context and the wait that follows: in virtual
// time it fires only when all goroutines wait. So some contexts end at the nth call of Err or Done.
// They do not see the checks of a derived context; real time and the race detector cover those.
//
//	go test ./tests/impatient -run TestEachMoment -calls OpenStream
//	go test ./tests/impatient -run TestRealSockets -race -for 1m -restarts
//
// When you add a blocking call to kith, add its row.
package impatient

// Package sim has the helpers that the packages of tests/cluster and tests/faults share, mostly for
// clusters of package kithtest. A function that takes a test ends it after an error, so call it
// from the test's goroutine.
package sim

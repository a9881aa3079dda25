// Package faults checks the promises of "Under faults" in docs/guarantees.md, in virtual time.
//
// A random test fails if Safety, Recovery or Containment is broken. Outside these promises it logs
// lost sessions, late progress, and extra elections or moves. tests/repeat counts the seeds that have
// them, and compares each count with its limit.
//
// The directed tests use the same checks with one chosen fault. They count nothing: each miss fails.
package faults

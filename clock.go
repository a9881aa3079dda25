package kith

import "time"

// Now returns the wall clock by which the node schedules calls and backups. It is [time.Now], unless
// a test has changed it with kithtest's SetWallClock.
func (n *Node) Now() time.Time { return n.host.Now() }

package link

import "time"

// Hears reports whether data of the member called name has arrived within the last d, on a Raft
// connection that the member has opened and that is still open. Unlike Raft's time-outs, that does
// not stretch on a slow cluster.
func (l *Link) Hears(name string, d time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	for c := range l.conns {
		if c.member == name && name != "" && time.Since(c.opened)-time.Duration(c.lastRead.Load()) < d {
			return true
		}
	}
	return false
}

// attribute makes the reads of an accepted connection count for Hears.
func (l *Link) attribute(c *conn, member string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.member = member
}

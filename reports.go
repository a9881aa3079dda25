package kith

import "log/slog"

// Logger returns Config.Logger, or its default. Records that you log with it go straight to its
// handler, not through the node's log queue.
func (n *Node) Logger() *slog.Logger { return n.cfg.Logger }

// DroppedLogRecords returns how many log records this node has dropped since its start, because
// Config.Logger was blocked or too slow.
func (n *Node) DroppedLogRecords() uint64 { return n.logs.Dropped() }

// KeyFingerprint returns a text that identifies the node's cluster key without revealing the key,
// or "" if the node has no key.
func (n *Node) KeyFingerprint() string {
	if n.endpoint.Key.IsZero() {
		return ""
	}
	return n.endpoint.Key.Fingerprint()
}

// AddProblems adds a source of problems, like Config.Problems, to a running node. check() returns
// sentences that say what is wrong with a part of the program. They appear in [Status] and
// `kith doctor`. check() must not block, and may be called concurrently. Call remove() to
// unregister it.
func (n *Node) AddProblems(check func() []string) (remove func()) {
	return n.health.Problems.Add(check)
}

// AddWarnings adds a source of warnings. check() returns sentences about things that work now but
// may fail later. They appear in [Checkup] and `kith doctor`. Warnings do not make the node
// unhealthy. check() may read local files, and may be called concurrently. Call remove() to
// unregister it.
func (n *Node) AddWarnings(check func() []string) (remove func()) {
	return n.health.Warnings.Add(check)
}

package transport

import "sync/atomic"

// OneWayStats counts the messages from Send that have reached this node since the messenger started,
// except kith's own messages. Their senders are not told about failures.
type OneWayStats struct {
	// Failed counts the messages that had no handler or were refused. It also counts the messages
	// whose handler returned an error, panicked, or was still running at Close.
	Failed int64
	// Unhandled is Failed plus the messages that are queued or running.
	Unhandled int64
}

// OneWayStats returns the counters. It does not block.
func (m *Messenger) OneWayStats() OneWayStats {
	return OneWayStats{Failed: m.oneWay.failed.Load(), Unhandled: m.oneWay.unhandled.Load()}
}

// oneWayCounters are the source of OneWayStats.
type oneWayCounters struct{ failed, unhandled atomic.Int64 }

// begin counts a message that has arrived. The caller must call end.
func (o *oneWayCounters) begin(subject string) {
	if !isBuiltinSubject(subject) {
		o.unhandled.Add(1)
	}
}

func (o *oneWayCounters) end(subject string, handled bool) {
	switch {
	case isBuiltinSubject(subject):
	case handled:
		o.unhandled.Add(-1)
	default:
		o.failed.Add(1)
	}
}

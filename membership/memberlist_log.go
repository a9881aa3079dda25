package membership

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/base/late"
)

// memberlistLog passes memberlist's log lines to a slog.Logger. memberlist writes them with its locks
// held, so they are queued, and dropped when the logger is too slow.
//
// Dead nodes and packets from unknown senders cause many errors. So errors are logged as warnings:
// each kind once a minute, and at most warningsPerMinute in total. All other lines are logged at
// debug level.
type memberlistLog struct {
	log   *slog.Logger
	late  *late.Meter
	lines chan string

	// Only run uses these fields.
	since  time.Time
	logged map[string]bool // the kinds that were logged in the current minute
}

const (
	queuedLines       = 256
	warningsPerMinute = 10
)

func newMemberlistLog(l *slog.Logger, meter *late.Meter) *memberlistLog {
	return &memberlistLog{log: l, late: meter, lines: make(chan string, queuedLines)}
}

// Write queues one line.
func (m *memberlistLog) Write(p []byte) (int, error) {
	select {
	case m.lines <- string(bytes.TrimSpace(p)):
	default:
	}
	return len(p), nil
}

// run logs the queued lines until ctx ends.
func (m *memberlistLog) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case line := <-m.lines:
			level := slog.LevelDebug
			if mark, rest, ok := strings.Cut(line, "] "); ok && strings.HasPrefix(mark, "[") {
				line = rest
				if (mark == "[ERR" && !expected(line) || m.blockedUDP(line)) && m.allow(line) {
					level = slog.LevelWarn
				}
			}
			m.log.Log(ctx, level, line)
		}
	}
}

// blockedUDP reports whether line is the warning that a firewall blocks UDP. It returns false while
// nodes are busy. Busy nodes cause the same line, because only the probe over TCP waits long enough
// for them.
func (m *memberlistLog) blockedUDP(line string) bool {
	return strings.Contains(line, "over TCP but UDP probes failed") && m.late.Allow(0, 1) == 0
}

// expected reports whether line is an error that every dead, restarting or leaving peer causes.
func expected(line string) bool {
	parts := []string{"Push/Pull with", "Failed fallback TCP ping", "Failed to send", "Conflicting address",
		"Failed push/pull merge", "Failed to receive", "Failed to read"}
	return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(line, part) })
}

// allow accepts each kind of line once a minute. The kind is the text before any address, label or
// name, because remote senders choose those.
func (m *memberlistLog) allow(line string) bool {
	kind := line
	if i := strings.IndexAny(kind, "0123456789\"'=\\"); i >= 0 {
		kind = kind[:i]
	}
	now := time.Now()
	if m.logged == nil || now.Sub(m.since) >= time.Minute {
		m.since, m.logged = now, make(map[string]bool)
	}
	if m.logged[kind] || len(m.logged) >= warningsPerMinute {
		return false
	}
	m.logged[kind] = true
	return true
}

package state

import (
	"errors"
	"fmt"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// These constants decide what a command does: changing one takes a new feature level (S9).
const (
	maxExpiredPerEntry = 1000     // keys
	maxTxnRead         = 1 << 20  // bytes of values that one transaction may return
	maxUnacknowledged  = 32 << 20 // bytes of such values stored for one proposer
	maxMembers         = 1024

	// The quota charges these overheads in addition to names and content. Each is about the
	// object's size in memory.
	itemOverhead    = 160
	slotOverhead    = 320
	queueOverhead   = 160
	sessionOverhead = 160
	eventOverhead   = 128
	changeOverhead  = 160
)

const (
	maxWindow = 64 << 10
	maxTTL    = 366 * 24 * 3600 * 1000
)

// limit is the range and the default of one field of statepb.Limits.
type limit struct {
	name                   string
	field                  func(*statepb.Limits) *uint64
	min, defaultValue, max uint64
}

// limits lists the ranges and defaults at feature level 1. The maxima keep every part of a snapshot
// below maxPart. The minimum of window is the number of commands that a node may have in flight.
var limits = []limit{
	{"key_bytes", func(l *statepb.Limits) *uint64 { return &l.KeyBytes }, 64, 1 << 10, 16 << 10},
	{"value_bytes", func(l *statepb.Limits) *uint64 { return &l.ValueBytes }, 1 << 10, 1 << 20, 16 << 20},
	{"state_bytes", func(l *statepb.Limits) *uint64 { return &l.StateBytes }, 1 << 10, 1 << 30, 1 << 40},
	{"txn_ops", func(l *statepb.Limits) *uint64 { return &l.TxnOps }, 1, 128, 4096},
	{"history_events", func(l *statepb.Limits) *uint64 { return &l.HistoryEvents }, 1, 16 << 10, 16 << 20},
	{"history_bytes", func(l *statepb.Limits) *uint64 { return &l.HistoryBytes }, 1, 8 << 20, 1 << 36},
	{"queue_slots", func(l *statepb.Limits) *uint64 { return &l.QueueSlots }, 1, 64 << 10, 1 << 20},
	{"sessions", func(l *statepb.Limits) *uint64 { return &l.Sessions }, 1, 64 << 10, 1 << 20},
	{"window", func(l *statepb.Limits) *uint64 { return &l.Window }, 8 << 10, 16 << 10, maxWindow},
	{"min_ttl_ms", func(l *statepb.Limits) *uint64 { return &l.MinTtlMs }, 1, 500, maxTTL},
	{"max_ttl_ms", func(l *statepb.Limits) *uint64 { return &l.MaxTtlMs }, 1, 24 * 3600 * 1000, maxTTL},
	{"events", func(l *statepb.Limits) *uint64 { return &l.Events }, 1, 64 << 10, 1 << 20},
}

// withDefaults returns a copy of l with defaults for zeros, or an error if a value is out of range.
func withDefaults(l *statepb.Limits) (*statepb.Limits, error) {
	filled := &statepb.Limits{}
	if l != nil {
		filled = proto.CloneOf(l)
	}
	for _, limit := range limits {
		field := limit.field(filled)
		if *field == 0 {
			*field = limit.defaultValue
		}
		if *field < limit.min || *field > limit.max {
			return nil, fmt.Errorf("%s is %d: want %d to %d", limit.name, *field, limit.min, limit.max)
		}
	}
	if filled.MinTtlMs > filled.MaxTtlMs {
		return nil, fmt.Errorf("min_ttl_ms is %d, above max_ttl_ms, %d", filled.MinTtlMs, filled.MaxTtlMs)
	}
	return filled, nil
}

// The check methods return the refusal of a command, or nil if it may go on.

// checkName checks the name of a key, queue, event or member.
func (m *Machine) checkName(what, s string) *statepb.Result {
	if s == "" {
		return m.refuse(statepb.Result_INVALID, "%s: empty", what)
	}
	return m.checkText(what, s)
}

// checkText is checkName for text that may be empty.
func (m *Machine) checkText(what, s string) *statepb.Result {
	if uint64(len(s)) > m.limits.KeyBytes {
		return m.refuse(statepb.Result_TOO_LARGE, "%s: %d bytes, the limit key_bytes is %d", what, len(s), m.limits.KeyBytes)
	}
	if !utf8.ValidString(s) {
		return m.refuse(statepb.Result_INVALID, "%s: not valid UTF-8", what)
	}
	return nil
}

func (m *Machine) checkData(what string, data []byte) *statepb.Result {
	if uint64(len(data)) > m.limits.ValueBytes {
		return m.refuse(statepb.Result_TOO_LARGE, "%s: %d bytes, the limit value_bytes is %d", what, len(data), m.limits.ValueBytes)
	}
	return nil
}

// nameError is checkName for restored and bootstrapped state, without a limit.
func nameError(s string) error {
	if s == "" {
		return errors.New("empty name")
	}
	if !utf8.ValidString(s) {
		return errors.New("name is not valid UTF-8")
	}
	return nil
}

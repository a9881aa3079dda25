package cron

import (
	"bytes"
	"encoding/json"
	"strings"
	"time"
)

// reserved is the size to which records are padded. The quota of the cluster never refuses a write
// that does not grow, and no limit on values can be lower than this.
const reserved = 1 << 10

// record is the value of a job's key. Records of release 0.3.0 have only the Status.
type record struct {
	Status
	recordExtra

	// Delay lets every node tell whether the job is overdue. Records from before 0.6.0 lack it.
	Delay time.Duration `json:"delay_ns"`
	// MissedUntil is the end of the outage that Missed belongs to. Earlier fire times need no further
	// report. Records from before 0.9.0 lack both.
	MissedUntil time.Time `json:"missed_until,omitzero"`
}

// recordExtra is the part of a record that only leaders need.
type recordExtra struct {
	// Unfinished are the fire times of at-least-once calls in progress.
	Unfinished []time.Time `json:"unfinished,omitempty"`
	// Leased is set while a stand-in has calls in progress.
	Leased bool `json:"leased,omitempty"`
	// Deferred is the last fire time that has passed while a leader with Overlap drained. Each fire
	// time after Claimed and up to Deferred still gets its call.
	Deferred time.Time `json:"deferred,omitzero"`
}

// bareRecord is the least that the next leader needs.
type bareRecord struct {
	Schedule string    `json:"schedule"`
	Next     time.Time `json:"next,omitzero"`
	Claimed  time.Time `json:"claimed"`
	recordExtra
}

// encode returns the whole record, padded to the reserved size.
func (r record) encode() []byte {
	value, _ := json.Marshal(r) // strings and times of this era always encode
	return pad(value, reserved)
}

// encodeIn returns the record in exactly size bytes. It omits as much as necessary, the least
// important parts first, and returns nil if that is not enough.
func (r record) encodeIn(size int) []byte {
	value, _ := json.Marshal(r)
	if r.Last != nil && len(value) > size {
		last, excess := *r.Last, len(value)-size
		last.Result, last.Error = shorten(last.Result, excess), shorten(last.Error, excess)
		r.Last = &last
		value, _ = json.Marshal(r)
	}
	if len(value) > size {
		r.Last, r.Skipped, r.Missed = nil, time.Time{}, time.Time{}
		value, _ = json.Marshal(r)
	}

	for _, extra := range []recordExtra{r.recordExtra, {}} {
		if len(value) > size {
			value, _ = json.Marshal(bareRecord{r.Schedule, r.Next, r.Claimed, extra})
		}
	}
	if len(value) > size {
		return nil
	}
	return pad(value, size)
}

// shorten removes at least n bytes from the end of text. It keeps a mark, because an empty error
// means success.
func shorten(text string, n int) string {
	const mark = "..."
	for n > 0 && len(text) > len(mark) {
		before, _ := json.Marshal(text)
		keep := max(0, len(text)-len(mark)-max(1, n/len(`\u0000`))) // a byte may be escaped
		text = strings.ToValidUTF8(text[:keep], "") + mark
		after, _ := json.Marshal(text)
		n -= len(before) - len(after)
	}
	return text
}

func pad(value []byte, size int) []byte {
	return append(value, bytes.Repeat([]byte{' '}, max(0, size-len(value)))...)
}

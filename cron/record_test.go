package cron

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/kv"
)

// A record fits every size down to that of a new job's status, and keeps what the next leader needs.
func TestRecordFits(t *testing.T) {
	at := time.Date(2026, 6, 1, 3, 0, 0, 0, time.UTC)
	fresh := Status{Name: "a", Schedule: "0 3 * * *", Function: "f", Leader: "alpha", Next: at, Claimed: at}
	smallest, err := json.Marshal(fresh)
	if err != nil {
		t.Fatal(err)
	}

	r := record{fresh, recordExtra{Unfinished: []time.Time{at}}, 0, time.Time{}}
	r.Leader = "a-node-with-a-long-name"
	r.Last = &Run{FireTime: at, Started: at, Ended: at, Error: strings.Repeat("<é\x00x", 1000)}
	for size := len(smallest); size <= reserved; size += 7 {
		value := r.encodeIn(size)
		var got record
		if err := json.Unmarshal(value, &got); err != nil || len(value) != size {
			t.Fatalf("in %d bytes: %q, %v", size, value, err)
		}
		if got.Schedule != r.Schedule || !got.Claimed.Equal(at) || got.Next.IsZero() || len(got.Unfinished) != 1 {
			t.Fatalf("in %d bytes: %s", size, value)
		}
		if size > 400 && got.Last == nil || got.Last != nil && got.Last.Error == "" {
			t.Fatalf("in %d bytes, the failure is missing: %s", size, value)
		}
	}
	if value := r.encodeIn(10); value != nil {
		t.Errorf("in 10 bytes: %s", value)
	}
}

func TestIsRestored(t *testing.T) {
	restore := time.Date(2026, 6, 1, 3, 0, 0, 0, time.UTC)
	first := kv.Revision(restore.UnixMicro())
	for _, tt := range []struct {
		what             string
		claimed          time.Time
		written, current kv.Revision
		want             bool
	}{
		{"never restored", restore, 5, 1e10, false},
		{"from the backup", restore.Add(-time.Minute), 5, first + 3, true},
		{"restored twice", restore.Add(-time.Minute), first - 3600e6, first + 3, true},
		{"written after the restore", restore.Add(time.Second), first + 3, first + 500, false},
		{"a day later, in a busy cluster", restore.Add(24 * time.Hour), first + 1e9, first + 2e9, false},
		{"restored with a clock that was ahead", restore.Add(-time.Hour), first + 3, first + 500, false},
	} {
		if got := isRestored(tt.claimed, tt.written, tt.current); got != tt.want {
			t.Errorf("%s: %v", tt.what, got)
		}
	}
}

package main

import (
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/client"
)

// TestExplainShowsLongTTL: the TTL stays out of the table, which scripts read.
func TestExplainShowsLongTTL(t *testing.T) {
	for _, lock := range []bool{true, false} {
		explain := func(ttl time.Duration) (table, notes string) {
			var stdout, stderr strings.Builder
			a := &app{stdout: &stdout, stderr: &stderr}
			a.printQueue(client.Queue{Name: "q", Slots: []client.Slot{
				{Name: "first", Holds: true, TTL: client.Millis(ttl)},
				{Name: "second", Position: 1, TTL: client.Millis(ttl)},
			}}, lock)
			return stdout.String(), stderr.String()
		}

		usual, notes := explain(5 * time.Second)
		if notes != "" {
			t.Errorf("the default TTL has the note %q", notes)
		}
		table, notes := explain(40 * time.Second)
		if table != usual || notes != "if first is silent, a takeover waits for its TTL of 40s\n" {
			t.Errorf("a long TTL has the note %q, and the table\n%s", notes, table)
		}
	}
}

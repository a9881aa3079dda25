package main

import (
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/client"
)

func TestSlotStateAndTime(t *testing.T) {
	const waited, held = client.Millis(2 * time.Minute), client.Millis(5 * time.Second)
	byPID, plain := client.Queue{Limit: 2}, client.Queue{}
	for _, tt := range []struct {
		queue client.Queue
		slot  client.Slot
		want  string
	}{
		{byPID, client.Slot{Position: 1, Holds: true, Age: waited, Held: held}, "leads " + span(5*time.Second)},
		{byPID, client.Slot{Position: 1, Holds: true, Age: waited}, "leads " + span(2*time.Minute) + " in the queue"},
		{byPID, client.Slot{Position: 2, Age: waited}, "member " + span(2*time.Minute)},
		{plain, client.Slot{Position: 1, Holds: true, Age: waited}, "member " + span(2*time.Minute)},
	} {
		got := strings.Join([]string{slotState(tt.queue, tt.slot, false).text, slotTime(tt.queue, tt.slot)}, " ")
		if got != tt.want {
			t.Errorf("%+v: got %q, want %q", tt.slot, got, tt.want)
		}
	}
}

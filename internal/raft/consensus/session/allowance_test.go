package session

import (
	"strconv"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

func TestAllow(t *testing.T) {
	const sync, delay = 500 * time.Millisecond, time.Second
	slow, far := timeouts.Slowness(0, sync), timeouts.Slowness(300*time.Millisecond, 0)
	drags := map[rune]Drag{
		'.': {},
		'z': {Zone: "east"},
		'd': {Sync: sync, Slowness: slow},
		'l': {Delay: delay},
		'w': {Delay: delay, Sync: delay, Slowness: 2 * slow}, // late, and writing
		'f': {Slowness: far},
	}

	// Each character is a voter, and x one that is down. Voter 0 leads, and 1 is this node.
	for voters, want := range map[string]Allowance{
		"...":   {},
		"..d":   {0, 0, slow, Cause{"2", "its disk is slow"}},
		"..l":   {delay, 0, 0, Cause{"2", "it runs late"}},
		"..w":   {delay, 0, 2 * slow, Cause{"2", "it runs late"}},
		".ll":   {delay, delay, 0, Cause{"2", "it runs late"}},
		"...ll": {delay, 0, 0, Cause{"3", "it runs late"}},
		"..lll": {delay, delay, 0, Cause{"3", "it runs late"}},
		"fff":   {0, 0, far, Cause{"0", "it leads, and its links to a majority are slow"}},
		"....d": {},
		".zzzd": {},
		"..zzd": {0, 0, slow, Cause{"4", "its disk is slow"}},
		"....l": {},
		"...dd": {0, 0, slow, Cause{"3", "its disk is slow"}},
		"...xd": {0, 0, slow, Cause{"4", "its disk is slow"}},
		".d...": {0, 0, slow, Cause{"1", "its disk is slow"}},
		".l...": {0, 0, 0, Cause{"1", "it runs late"}},
		"l....": {delay, 0, 0, Cause{"0", "it runs late"}},
	} {
		var heard []Drag
		for i, kind := range voters {
			if d, ok := drags[kind]; ok {
				d.Node, d.Leads = strconv.Itoa(i), i == 0
				heard = append(heard, d)
			}
		}
		if got := Allow(heard[1], heard, len(voters)); got != want {
			t.Errorf("%s: got %+v, want %+v", voters, got, want)
		}
	}
}

// The fsyncs of a node look slow for some seconds after its load has ended.
func TestReasonOutlastsItsCause(t *testing.T) {
	all := NewManager(t.Context(), Config{TTL: 5 * time.Second, LongestTTL: time.Minute, Election: timeouts.Election}, nil)
	load := Allowance{Voters: time.Second, Slowness: 8 * time.Second, Cause: Cause{"a", "late"}}
	disk := Allowance{Slowness: 8 * time.Second, Cause: Cause{"b", "disk"}}

	var r Reason
	for _, step := range []struct {
		at   time.Duration
		is   Allowance
		want Cause
	}{
		{0, load, load.Cause},
		{time.Minute, load, load.Cause},
		{time.Minute + 5*time.Second, disk, load.Cause},
		{2 * time.Minute, disk, disk.Cause},
		{2*time.Minute + time.Second, Allowance{}, Cause{}},
	} {
		if all.Explain(&r, step.is, step.at); r.Cause != step.want {
			t.Errorf("at %v the cause is %v, want %v", step.at, r.Cause, step.want)
		}
	}
}

package election_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/kith-go/kith/internal/raft/consensus/election"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/testutil/fields"
)

// TestTimer runs testdata/timer.txt. Each "member timeout=D" begins with a follower. Its lines are:
//
//	follower, leader, leaderless, voting   sets the role and further facts, and prints the timeout
//	response D, leaders D, gap D           what heartbeats show
//	redial, connected, lost                a connection ends or begins, or the leader is lost
//	wait D
func TestTimer(t *testing.T) {
	roles := []string{"follower", "leader", "leaderless", "voting"}
	datadriven.RunTest(t, "testdata/timer.txt", func(t *testing.T, d *datadriven.TestData) string {
		var out strings.Builder
		now := time.Hour
		timer := election.NewTimer(fields.Duration(t, d.CmdArgs[0].Vals[0]), now)
		f := election.Facts{Term: 1, Others: election.Never, ShortestTTL: 6 * time.Second}

		for line := range strings.Lines(d.Input) {
			switch words := strings.Fields(line); words[0] {
			case "response":
				timer.SetResponse(fields.Duration(t, words[1]))
			case "leaders":
				timer.SetLeaders(fields.Duration(t, words[1]), f.Term)
			case "gap":
				timer.NoteGap(fields.Duration(t, words[1]), now)
			case "redial":
				timer.Redial()
			case "connected":
				timer.Connected(now)
			case "lost":
				timer.LeaderLost(f, now)
			case "wait":
				now += fields.Duration(t, words[1])
			default:
				f.Role = election.Role(slices.Index(roles, words[0]))
				fields.Set(t, &f, words[1:]...)
				fmt.Fprintf(&out, "%s: %s\n", roles[f.Role], describe(timer.Timeout(f, now)))
			}
		}
		return out.String()
	})
}

func describe(d time.Duration) string {
	if d == election.Never {
		return "never"
	}
	return d.String()
}

// A timeout takes its time on a late node too, which still listens several times before it ends.
func TestAdvance(t *testing.T) {
	const timeout = 2 * time.Second
	for delay, want := range map[time.Duration]int{0: 40, 200 * time.Millisecond: 10, time.Minute: 5} {
		timer, now, steps := election.NewTimer(timeouts.Election, 0), time.Duration(0), 0
		for ticks := 0; ticks < timer.RaftTicks(); steps++ {
			now += max(delay, timer.Step())
			ticks += timer.Advance(timeout, delay, now)
		}
		if steps != want {
			t.Errorf("%v late: %d steps, want %d", delay, steps, want)
		}
	}
}

// The replica's ticks keep their rate with each election timeout, and do not catch up after a pause.
func TestTicksKeepTheirRate(t *testing.T) {
	for _, timeout := range []time.Duration{100, 130, 300, 499, 500} {
		timer, now := election.NewTimer(timeout*time.Millisecond, 0), time.Hour
		for range 2 {
			ticks := 0
			for end := now + 10*time.Second; now < end; now += timer.Step() {
				if timer.TickIsDue(now) {
					ticks++
				}
			}
			if ticks < 199 || ticks > 201 {
				t.Errorf("%v: %d ticks in 10 s", timer.Setting(), ticks)
			}
			now += time.Minute
		}
	}
}

// One slow sample counts at once, and is forgotten gradually.
func TestEstimate(t *testing.T) {
	d := election.Estimate(0, 800*time.Millisecond, 0)
	if d != 800*time.Millisecond {
		t.Errorf("one slow sample: %v", d)
	}
	samples := 0
	for ; d > 100*time.Millisecond; samples++ {
		d = election.Estimate(d, time.Millisecond, 0)
	}
	if samples < 4 || samples > 20 {
		t.Errorf("forgotten after %d fast samples", samples)
	}
}

package election_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/kith-go/kith/internal/raft/consensus/election"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/testutil/fields"
)

// TestPatience runs testdata/patience.txt. Each "lead" begins with voter 1 of three. Each line is a duration,
// and what holds during it:
//
//	2, 3          this voter answers
//	pre-vote      a voter asks for one
//	sole, joint   1 becomes the only voter, or the change to that begins
//	FIELD=VALUE   of Quorum
//
// The output has each change of what the leader does.
func TestPatience(t *testing.T) {
	datadriven.RunTest(t, "testdata/patience.txt", func(t *testing.T, d *datadriven.TestData) string {
		var out strings.Builder
		var now time.Duration
		p, last := election.NewPatience(timeouts.ElectionTicks), "leads"
		q := election.Quorum{Self: 1, Incoming: []uint64{1, 2, 3}, Connected: true}

		for line := range strings.Lines(d.Input) {
			words := strings.Fields(line)
			for range fields.Duration(t, words[0]) / timeouts.Tick {
				now += timeouts.Tick
				inform(t, &p, &q, words[1:])
				if extension := p.Resume(q.Voters, now); extension > 0 {
					fmt.Fprintf(&out, "%v: extends sessions by %v\n", now, extension)
				}

				does := "leads"
				if !p.Tick(q, now) {
					does = "is silent"
				} else if !q.IsMajority(p.IsActive) && (p.IsSilent() || !q.Connected) {
					does = "lets raft step down"
				}
				if does != last {
					fmt.Fprintf(&out, "%v: %s\n", now, does)
					last = does
				}
			}
		}
		return cmp.Or(out.String(), last)
	})
}

func inform(t *testing.T, p *election.Patience, q *election.Quorum, words []string) {
	for _, word := range words {
		switch word {
		case "2", "3":
			p.Answered(uint64(word[0] - '0'))
		case "pre-vote":
			p.Challenged()
		case "sole":
			q.Incoming, q.Outgoing = []uint64{1}, nil
		case "joint":
			q.Incoming, q.Outgoing = []uint64{1}, []uint64{1, 2, 3}
		default:
			fields.Set(t, q, word)
		}
	}
}

package election_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/kith-go/kith/internal/raft/consensus/election"
	"github.com/kith-go/kith/internal/testutil/fields"
)

// TestCampaign runs testdata/campaign.txt. Each "voter id=N" is one of the voters 1 to 3, with an empty log.
// Its lines print the next plan:
//
//	crash FIELD=VALUE...   the leader 1 crashes; sets fields of Standing
//	due FIELD=VALUE...     the wait of the last plan is over
//	split FIELD=VALUE...   this Candidate has voted for itself too
//	set FIELD=VALUE...     only sets fields of Standing
func TestCampaign(t *testing.T) {
	datadriven.RunTest(t, "testdata/campaign.txt", func(t *testing.T, d *datadriven.TestData) string {
		var out strings.Builder
		var c election.Campaign
		var s election.Standing
		voters := election.Voters{Incoming: []uint64{3, 1, 2}}
		d.ScanArgs(t, "id", &voters.Self)

		for line := range strings.Lines(d.Input) {
			var plan election.Plan
			switch words := strings.Fields(line); words[0] {
			case "set":
				fields.Set(t, &s, words[1:]...)
				continue
			case "crash":
				fields.Set(t, &s, words[1:]...)
				plan = c.InTurn(s, voters, 1)
			case "due":
				fields.Set(t, &s, words[1:]...)
				plan = c.Due(s)
			case "split":
				var rival election.Candidate
				fields.Set(t, &rival, words[1:]...)
				c.Meet(election.Candidate{ID: voters.Self}, rival)
				plan = c.Split(s)
			default:
				t.Fatalf("unknown line %q", line)
			}

			if plan.Campaign {
				fmt.Fprintf(&out, "campaigns; next: %v to %v\n", plan.Wait, plan.Wait+plan.Jitter)
			} else {
				fmt.Fprintf(&out, "next: %s\n", describe(plan.Wait))
			}
		}
		return out.String()
	})
}

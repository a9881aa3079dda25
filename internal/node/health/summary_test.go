package health

import (
	"testing"

	"github.com/kith-go/kith/kithtype"
)

func TestSummary(t *testing.T) {
	missing := *peerMissing.finding("bravo", "bravo has another key")
	unmet := *conditionUnmet.finding("alpha", "the readiness condition %q fails", "db").because("secret")
	for _, tc := range []struct {
		state, leader string
		findings      Findings
		want          string
	}{
		{"leader", "alpha", nil, "alpha is the leader"},
		{"observer", "charlie", Findings{missing}, "alpha is an observer of the leader charlie; `kith status` shows 1 problem"},
		{"candidate", "", Findings{*noLeader.finding("", "no leader"), missing}, "not ready: no leader; bravo has another key"},
		{"leader", "alpha", Findings{*reportedProblem.finding("alpha", "secret")}, "alpha is the leader; `kith status` shows 1 problem"},
		{"leader", "alpha", Findings{unmet}, `not ready: the readiness condition "db" fails`},
	} {
		s := kithtype.Status{
			Name:      "alpha",
			Consensus: &kithtype.ConsensusStatus{State: tc.state, Leader: tc.leader},
			Findings:  tc.findings.List(),
			Problems:  tc.findings.Problems(),
		}
		if got := Summary(s); got != tc.want {
			t.Errorf("got %q, want %q", got, tc.want)
		}
	}
}

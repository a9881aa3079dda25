package doctor

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
)

// halfDown returns a list of n0 to n99, of which those from n50 on are missing. n40 and n99 vote.
func halfDown() Fleet {
	f := Fleet{List: new(peers.Peers), Voters: []string{"n0", "n40", "n99"}}
	for i := range 100 {
		name := fmt.Sprint("n", i)
		f.List.Peers = append(f.List.Peers, &peers.Peer{PID: uint32(i + 1), Name: name, IPAddr: "10.0.0.1", Port: 6000})
		if i < 50 {
			f.Members = append(f.Members, membership.Member{Name: name, Status: membership.StatusAlive})
		}
	}
	return f
}

func TestExaminedPeersAreBounded(t *testing.T) {
	f := halfDown()
	names := f.Examined()
	if len(names) != SmallCluster+maxTroubled+2 || !slices.Contains(names, "n40") || !slices.Contains(names, "n99") || slices.Contains(names, "n20") {
		t.Errorf("examined: %v", names)
	}
	if all := f.Asked("n20", true); len(all) != 100 {
		t.Errorf("%d nodes are asked, want all", len(all))
	}

	report := Report{Checkup: kithtype.Checkup{Consensus: new(kithtype.ConsensusStatus)}}
	findings := fmt.Sprint(Diagnose([]Report{report}, []string{"n77"}))
	if !strings.Contains(findings, "further listed peers do not answer: n77") {
		t.Errorf("a silent peer that no node has tried is not reported: %s", findings)
	}
}

func TestManyMissingPeersAreSummedUp(t *testing.T) {
	f := halfDown()
	status := &kithtype.ConsensusStatus{Leader: "n0", Members: []kithtype.ConsensusMember{{Name: "n99", Voter: true}}}

	var problems Problems
	problems.AddMissing(Missing(f.List, f.Members, nil), status)
	if len(problems) != SmallCluster+1 || !strings.HasPrefix(problems[0], "n99 ") || !strings.Contains(problems[SmallCluster], "n62 and 36 more") {
		t.Errorf("problems:\n%s", strings.Join(problems, "\n"))
	}
}

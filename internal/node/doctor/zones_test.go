package doctor

import (
	"strings"
	"testing"

	"github.com/kith-go/kith/kithtype"
)

// zonedCluster returns the checkups of members such as "A1 b1:down x1". The letter is the zone, or
// none for x; a capital one votes. The first member leads.
func zonedCluster(members string) (nodes []Report) {
	var all []kithtype.ConsensusMember
	for _, word := range strings.Fields(members) {
		name, state, _ := strings.Cut(word, ":")
		m := kithtype.ConsensusMember{Name: strings.ToLower(name), Connected: state != "down"}
		m.Zone, m.Voter = strings.Trim(m.Name[:1], "x"), m.Name != name
		all = append(all, m)

		c := &kithtype.ConsensusStatus{State: "follower", DiskFull: state == "full"}
		if m.Connected {
			nodes = append(nodes, Report{Checkup: kithtype.Checkup{Status: kithtype.Status{Name: m.Name, Zone: m.Zone}, Consensus: c}})
		}
	}

	nodes[0].Consensus.State = "leader"
	for _, n := range nodes {
		n.Consensus.Leader, n.Consensus.Members = all[0].Name, all
	}
	return nodes
}

func checkZoneFindings(t *testing.T, nodes []Report, want []string) {
	t.Helper()

	var got []string
	for _, f := range Diagnose(nodes, nil) {
		if f.About == aboutZones {
			got = append(got, f.Level+": "+f.Text)
		}
	}
	if len(got) != len(want) {
		t.Fatalf("got %q, want %q", got, want)
	}

	for i := range got {
		for words := range strings.SplitSeq(want[i], "|") {
			if !strings.Contains(got[i], words) {
				t.Errorf("%q lacks %q", got[i], words)
			}
		}
	}
}

func TestZones(t *testing.T) {
	for members, want := range map[string][]string{
		"X1 X2 X3":          nil,
		"A1":                nil,
		"A1 A2 B1 B2 C1 a3": {"ok: any one zone may fail; voters that work: 2 in a, 2 in b and 1 in c"},
		"A1 A2 A3":          {"warning: if zone a fails, writes stop|all nodes are in that zone"},
		"A1 A2 B1 b2":       {"warning: if zone a fails|without a1 and a2, 1 of 3 voters would work|two zones can never be enough"},
		"A1 A2 A3 C1 C2 b1": {"warning: if zone a fails|the leader moves votes out of zone a"},
		"A1 B1 X1":          {"warning: without a zone: x1|--zone"},

		"A1 A2 A3 C1 C2 b1:down": {"warning: if zone a fails|two zones can never be enough|start or repair b1"},
		"A1 A2 B1 B2:down C1":    {"warning: if zone a fails|2 of 5 voters|start or repair b2"},
		"A1 A2 B1 B2 C1:full":    {"warning: if zone a fails|repair c1", "warning: if zone b fails|repair c1"},
		"A1 A2 B1:down":          {"warning: if zone a fails|start or repair b1|two zones can never be enough"},
	} {
		t.Run(members, func(t *testing.T) { checkZoneFindings(t, zonedCluster(members), want) })
	}
}

func TestZonesWithEarlierLeader(t *testing.T) {
	nodes := zonedCluster("A1 A2 B1 c1")
	leader := &nodes[0]
	leader.Status.Zone, leader.Consensus.Members = "", nil
	for _, m := range nodes[1].Consensus.Members {
		m.Zone = ""
		leader.Consensus.Members = append(leader.Consensus.Members, m)
	}

	checkZoneFindings(t, nodes, []string{"warning: if zone a fails|release 0.4.0"})
}

func TestZonesAreNotFineWhileVotersChange(t *testing.T) {
	nodes := zonedCluster("A1 B1 C1")
	nodes[0].Consensus.Pending = []string{"the voters are changing"}
	checkZoneFindings(t, nodes, nil)
}

package metrics_test

import (
	"strings"
	"testing"

	"github.com/kith-go/kith"
)

func TestZones(t *testing.T) {
	text := scrape(impairedNode{impair: func(s *kith.ConsensusStatus) {
		s.Members = []kith.ConsensusMember{
			{Name: "a1", Zone: "a", Voter: true, Connected: true},
			{Name: "a2", Zone: "a", Voter: true, Connected: true},
			{Name: "a3", Zone: "a", Learner: true, Connected: true},
			{Name: "b1", Zone: "b", Voter: true, Connected: true},
			{Name: "b2", Zone: "b", Voter: true},
			{Name: "x1", Voter: true, Connected: true},
		}
	}})

	for _, want := range []string{
		`kith_zone_info{zone="a"} 1`, `kith_zone_members{zone="a"} 3`, `kith_zone_voters{zone="a"} 2`,
		`kith_zone_critical{zone="a"} 1`, `kith_zone_critical{zone="b"} 0`,
	} {
		if !strings.Contains(text, "\n"+want+"\n") {
			t.Errorf("%s is missing", want)
		}
	}
	if strings.Contains(text, `zone=""`) {
		t.Error("there are metrics of no zone")
	}
}

type nodeWithoutZone struct{ fakeNode }

func (nodeWithoutZone) Status() kith.Status {
	return kith.Status{Consensus: &kith.ConsensusStatus{State: "leader", Members: []kith.ConsensusMember{{Voter: true}}}}
}

func TestNoZones(t *testing.T) {
	if text := scrape(nodeWithoutZone{}); strings.Contains(text, "kith_zone") {
		t.Errorf("there are metrics of zones:\n%s", text)
	}
}

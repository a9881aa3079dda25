package plan

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/kith-go/kith/shard/internal/record"
)

func TestSuccessorsAreInOtherZones(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		weights := drawWeights(t, 2)
		zones := rapid.SliceOfN(rapid.SampledFrom([]string{"a", "a", "b", "c", ""}), len(weights), len(weights)).Draw(t, "zones")
		current, c := drawAssignment(t, len(weights)), constraints{zones: zones}
		a := assign(weights, c, current)

		if !slices.Equal(a.owners, assign(weights, constraints{}, current).owners) {
			t.Fatal("zones have changed the owners")
		}
		if again := assign(weights, c, a); !slices.Equal(a.successors, again.successors) {
			t.Fatalf("the next plan differs: %v, then %v", a, again)
		}

		for i, owner := range a.owners {
			successor, zone := a.successors[i], zones[owner]
			if successor == none || successor == owner {
				t.Fatalf("shard %d of worker %d has the successor %d", i, owner, successor)
			}
			if zone != "" && zones[successor] == zone && slices.ContainsFunc(zones, func(z string) bool { return z != zone }) {
				t.Fatalf("shard %d has its owner and its successor in zone %s", i, zone)
			}
		}
	})
}

func TestLossOfZoneLeavesShardsBalanced(t *testing.T) {
	zones := []string{"a", "a", "a", "b", "b", "c"}
	a := assign(slices.Repeat([]int{1}, len(zones)), constraints{zones: zones}, unassigned(6))

	for i, owner := range a.owners {
		if zones[owner] == "a" {
			a.owners[i] = a.successors[i]
		}
	}
	if got := countOwned(len(zones), a.owners); !slices.Equal(got, []int{0, 0, 0, 2, 2, 2}) {
		t.Errorf("without zone a the workers have %v shards", got)
	}
}

// A successor in the same zone is better than none.
func TestSuccessorsWhenOtherZonesAreFull(t *testing.T) {
	c := constraints{zones: []string{"a", "a", "b"}, limits: []int{record.MaxCount, record.MaxCount, 4}}
	a := assign([]int{1, 1, 1}, c, unassigned(9))

	for gone := range 2 {
		if got := countOwned(2, without(a, gone).owners); !slices.Equal(got, []int{5, 4}) {
			t.Errorf("without worker %d the others have %v shards", gone, got)
		}
	}
}

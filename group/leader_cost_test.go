package group_test

import (
	"fmt"
	"testing"

	"github.com/kith-go/kith/group"
)

func TestLeaderDoesNotCopyOtherMembers(t *testing.T) {
	withCluster(t, 1, func(t *testing.T, w *testCluster) {
		const members = 100
		g := w.nodes[0].Group("g")
		for i := range members {
			join(t, g, group.Name(fmt.Sprint(i)), group.Data([]byte("each copy allocates")))
		}

		allocations := testing.AllocsPerRun(20, func() {
			if leader, err := g.Leader(t.Context()); err != nil || leader.Name != "0" {
				t.Fatalf("the leader is %v, error %v", leader, err)
			}
		})
		if allocations > members/2 {
			t.Errorf("%v allocations with %d members", allocations, members)
		}
	})
}

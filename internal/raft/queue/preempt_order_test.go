package queue

import (
	"cmp"
	"slices"
	"testing"
)

// settle lets the members preempt until none can, and returns the order and how many began to lead.
func settle(t *testing.T, pids []uint64, leaders int) (order []uint64, starts int) {
	var members []contender
	for _, pid := range pids {
		members = append(members, contender{pid: pid})
	}

	for position := 0; position < len(members); position++ {
		victim := victimOf(members, leaders, position)
		if victim < 0 {
			continue
		}
		if starts++; starts > 2*len(members) {
			t.Fatalf("%v with %d leaders does not come to rest", pids, leaders)
		}

		stopped := members[victim]
		members = append(slices.Delete(members, victim, victim+1), stopped)
		slices.SortFunc(members[leaders:], func(a, b contender) int { return cmp.Compare(a.pid, b.pid) })
		position = -1
	}

	for _, m := range members {
		order = append(order, m.pid)
	}
	return order, starts
}

func TestPreemptionStartsFewLeaders(t *testing.T) {
	for _, c := range []struct {
		pids            []uint64
		leaders, starts int
	}{
		{[]uint64{1, 2, 3}, 2, 0},
		{[]uint64{2, 1, 3}, 1, 1},
		{[]uint64{2, 1}, 2, 1},
		{[]uint64{2, 3, 1}, 2, 2},
		{[]uint64{1, 3, 2}, 2, 1},
		{[]uint64{2, 3, 1}, 3, 2},
		{[]uint64{2, 3, 4, 1, 5}, 3, 3},
		{[]uint64{1, 3, 4, 2, 5}, 3, 2},
		{[]uint64{1, 2, 4, 3, 5}, 3, 1},
	} {
		if order, starts := settle(t, c.pids, c.leaders); !slices.IsSorted(order) || starts != c.starts {
			t.Errorf("%v with %d leaders: %v after %d starts, want %d", c.pids, c.leaders, order, starts, c.starts)
		}
	}
}

func TestPreemptionSortsEveryOrder(t *testing.T) {
	var permute func(pids []uint64, from int)
	permute = func(pids []uint64, from int) {
		if from > 0 {
			start := slices.Clone(pids)
			slices.Sort(start[from:]) // the waiting members
			if order, _ := settle(t, start, from); !slices.IsSorted(order) {
				t.Errorf("%v with %d leaders ends as %v", start, from, order)
			}
		}
		for i := from; i < len(pids); i++ {
			next := slices.Clone(pids)
			next[from], next[i] = next[i], next[from]
			permute(next, from+1)
		}
	}
	permute([]uint64{1, 2, 3, 4, 5}, 0)
}

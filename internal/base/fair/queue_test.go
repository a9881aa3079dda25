package fair

import (
	"testing"
	"time"
)

// Lanes get equal bytes whatever their sizes and lengths, also if they begin late.
func TestEqualShares(t *testing.T) {
	var q Queue[int, int]
	got := make(map[int]int)
	for _, size := range []int{5000, 100, 700} {
		for range size / 50 {
			q.Push(&Item[int, int]{Lane: size, Size: size})
		}

		clear(got)
		for got[size] < 500_000 {
			it := q.Next(time.Time{})
			q.Take(it, time.Time{})
			q.Push(it)
			got[it.Lane] += it.Size
		}
	}

	for _, size := range []int{5000, 100} {
		if got[size] < 490_000 || got[size] > 510_000 {
			t.Errorf("bytes by lane: %v", got)
		}
	}
}

func TestNewLanesStarveNoLargeItem(t *testing.T) {
	var q Queue[int, int]
	large := &Item[int, int]{Size: 10_000}
	q.Push(large)

	turns := 0
	for ; large.Waits() && turns < 1000; turns++ {
		q.Push(&Item[int, int]{Lane: 1 + turns, Size: 100})
		q.Take(q.Next(time.Time{}), time.Time{})
	}
	if turns < 100 || turns > 200 {
		t.Errorf("it had turn %d", turns)
	}
}

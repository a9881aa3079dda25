package consensus

import "testing"

func TestReportsToMove(t *testing.T) {
	for _, test := range []struct {
		name          string
		leader, other reach
		moves, want   int
	}{
		{"all is well", reach{3, 0}, reach{3, 0}, 0, 0},
		{"a voter is dead", reach{2, 0}, reach{2, 0}, 0, 0},
		{"the other voter is cut from one", reach{3, 0}, reach{2, 0}, 0, 0},
		{"the leader is cut from one", reach{2, 0}, reach{3, 0}, 0, 2},
		{"again", reach{2, 0}, reach{3, 0}, 1, 4},
		{"again and again", reach{2, 0}, reach{3, 0}, 100, 16},
		{"an observer is cut from the leader", reach{3, 0}, reach{3, 1}, 0, 4},
		{"observers are cut from every leader", reach{3, 0}, reach{3, 1}, 100, 1024},
		{"the leader hears the observer too", reach{3, 1}, reach{3, 1}, 0, 0},
		{"voters count more than observers", reach{3, 0}, reach{2, 50}, 0, 0},
	} {
		if got := reportsToMove(test.leader, test.other, test.moves); got != test.want {
			t.Errorf("%s: %d reports, want %d", test.name, got, test.want)
		}
	}
}

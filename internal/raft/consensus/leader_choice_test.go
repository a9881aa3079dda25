package consensus

import "testing"

func TestReportsToMove(t *testing.T) {
	for _, test := range []struct {
		name          string
		leader, other reach
		recent        moves
		want          int
	}{
		{"all is well", reach{3, 0}, reach{3, 0}, moves{}, 0},
		{"a voter is dead", reach{2, 0}, reach{2, 0}, moves{}, 0},
		{"the other voter is cut from one", reach{3, 0}, reach{2, 0}, moves{}, 0},
		{"the leader is cut from one", reach{2, 0}, reach{3, 0}, moves{}, 2},
		{"again", reach{2, 0}, reach{3, 0}, moves{forVoters: 1}, 4},
		{"again and again", reach{2, 0}, reach{3, 0}, moves{forVoters: 100}, 16},
		{"after moves for observers", reach{2, 0}, reach{3, 0}, moves{forStranded: 5}, 2},
		{"an observer is cut from the leader", reach{3, 0}, reach{3, 1}, moves{}, 4},
		{"observers are cut from every leader", reach{3, 0}, reach{3, 1}, moves{forStranded: 100}, 1024},
		{"the leader hears the observer too", reach{3, 1}, reach{3, 1}, moves{}, 0},
		{"voters count more than observers", reach{3, 0}, reach{2, 50}, moves{}, 0},
	} {
		if got := reportsToMove(test.leader, test.other, test.recent); got != test.want {
			t.Errorf("%s: %d reports, want %d", test.name, got, test.want)
		}
	}
}

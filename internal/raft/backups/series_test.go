package backups

import (
	"slices"
	"testing"
	"time"
)

func TestExpired(t *testing.T) {
	tests := []struct {
		name        string
		series      Series
		ages, wants []int // in hours
	}{
		{"by number", Series{Keep: 2}, []int{0, 1, 2, 3}, []int{2, 3}},
		{"young ones stay", Series{Keep: 1, MaxAge: 2 * time.Hour}, []int{0, 1, 2, 3}, []int{2, 3}},
		{"old ones stay by number", Series{Keep: 3, MaxAge: time.Hour}, []int{0, 50, 60}, nil},
		{"the new one always stays", Series{Keep: -1}, []int{0, 1}, []int{1}},
		{"a clock was ahead", Series{Keep: 2}, []int{-9, -8, 0, 1, 2}, []int{2}},
	}

	now := time.Date(2026, 1, 10, 0, 0, 0, 0, time.UTC)
	for _, tt := range tests {
		var all []Backup
		for _, age := range tt.ages {
			all = append(all, Backup{Time: now.Add(-time.Duration(age) * time.Hour)})
		}

		var got []int
		for _, b := range tt.series.expired(all, now) {
			got = append(got, int(now.Sub(b.Time)/time.Hour))
		}
		if !slices.Equal(got, tt.wants) {
			t.Errorf("%s: the ages %v have expired, want %v", tt.name, got, tt.wants)
		}
	}
}

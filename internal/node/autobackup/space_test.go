package autobackup

import "testing"

func TestMissingSpace(t *testing.T) {
	for name, tt := range map[string]struct{ size, free, stateFree, want int64 }{ // in MiB
		"just enough":                   {10, 286, 286, 0},
		"only the backup fits":          {10, 101, 100, 186},
		"two snapshots do not fit":      {1000, 3000, 3000, 256},
		"a small disk for backups":      {10, 20, 5000, 0},
		"only the state's disk is full": {10, 5000, 0, 0},
	} {
		if got := missingSpace(tt.size<<20, tt.free<<20, tt.stateFree<<20) >> 20; got != tt.want {
			t.Errorf("%s: got %d, want %d", name, got, tt.want)
		}
	}
}

package autobackup

import (
	"testing"

	"github.com/kith-go/kith/kithtype"
)

func TestMissingSpace(t *testing.T) {
	for name, tt := range map[string]struct{ state, log, snapshot, free, stateFree, want int64 }{ // in MiB
		"a small state on a small disk": {0, 16, 0, 66, 66, 0},
		"only the backup fits":          {12, 32, 20, 21, 20, 73},
		"the log has its space":         {12, 96, 20, 59, 59, 1},
		"a long history":                {1, 120, 100, 200, 200, 100},
		"three snapshots do not fit":    {992, 120, 0, 3500, 3500, 500},
		"a small disk for backups":      {10, 16, 0, 20, 5000, 0},
		"only the state's disk is full": {10, 16, 0, 5000, 0, 0},
	} {
		status := kithtype.ConsensusStatus{StateBytes: tt.state << 20, LogBytes: tt.log << 20, SnapshotBytes: tt.snapshot << 20}
		if got := missingSpace(status, tt.free<<20, tt.stateFree<<20) >> 20; got != tt.want {
			t.Errorf("%s: got %d, want %d", name, got, tt.want)
		}
	}
}

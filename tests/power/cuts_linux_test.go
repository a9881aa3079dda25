package power

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
)

// phase is something that kith does while the power fails.
type phase struct {
	name string
	// run sets the trial up, cuts the power, and returns what is wrong afterwards.
	run func(*trial) error
	// moments get a cut each. Without any, each sync of the phase gets one, and so does its end.
	moments []moment
}

// Patterns for the files and directories that kith syncs.
const (
	logDir        = "log"
	logSegment    = "*.wal"
	snapshotDir   = "snapshots"
	snapshotDraft = "*.snap.tmp"
	backupDir     = "backups"
	backupDraft   = ".kith-[0-9a-f]*.kith-new" // unlike a probe of the directory
)

var phases = []phase{
	{name: "first-start", run: firstStartWithPeersFile},
	{name: "first-start-expect", run: firstStartWithExpect},
	{name: "snapshot", run: snapshot, moments: []moment{
		{snapshotDraft},
		{snapshotDir},
		{snapshotDir, logSegment},
		{snapshotDir, logDir},
		{snapshotDir, snapshotDraft},
		{snapshotDir, snapshotDraft, snapshotDraft},
		{snapshotDir, snapshotDir},
		{snapshotDir, snapshotDir, snapshotDir, logDir},
	}},
	{name: "catch-up", run: catchUp, moments: []moment{
		{snapshotDraft},
		{snapshotDraft, snapshotDir},
		{snapshotDraft, snapshotDir, "*"},
		{snapshotDraft, snapshotDir, logDir},
		{snapshotDraft, snapshotDir, logDir, logSegment},
		{snapshotDraft, snapshotDir, logSegment, logSegment, logSegment, logSegment},
	}},
	{name: "backup", run: backup},
	{name: "backup-scheduled", run: scheduledBackup, moments: []moment{
		{backupDir, backupDraft},
		{backupDir, backupDir},
		{backupDir, backupDir, backupDraft},
	}},
	{name: "restore", run: restoreOnNewMachine},
	{name: "restore-replace", run: restoreOverState},
}

func TestCuts(t *testing.T) {
	needDisks(t)
	for _, ph := range phases {
		for _, fileSystem := range []string{"ext4", "xfs"} {
			t.Run(fileSystem+"/"+ph.name, func(t *testing.T) {
				isolate(t, func(work string) {
					ph.control(t, plan{work: work, fileSystem: fileSystem, syncs: pretend})
					ph.cutEverywhere(t, plan{work: work, fileSystem: fileSystem})
				})
			})
		}
	}
}

// cutEverywhere runs a trial for each moment of the phase.
func (ph phase) cutEverywhere(t *testing.T, p plan) {
	try := func(n int, at moment) (caught bool) {
		p.at, p.committed = at, rand.N(2) == 0
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			tr := &trial{plan: p, t: t}
			defer func() { caught = tr.caught != nil }()
			must(t, ph.run(tr))
		})
		return caught
	}

	for i, at := range ph.moments {
		try(i+1, at)
	}
	if len(ph.moments) > 0 {
		return
	}

	n := 1
	for try(n, nthSync(n)) {
		n++
	}
	if n == 1 {
		t.Error("no cut has landed within the phase")
	}
}

// control checks that the phase's last trial loses data without fsync. It has several attempts,
// because the kernel or a sync(2) of any program can flush the disks just before a cut.
func (ph phase) control(t *testing.T, p plan) {
	const attempts = 3
	if len(ph.moments) > 0 {
		p.at = ph.moments[len(ph.moments)-1]
	}

	for range attempts {
		var err error
		t.Run("control", func(t *testing.T) {
			err = ph.run(&trial{plan: p, t: t})
			t.Logf("without fsync: %v", err)
		})
		if errors.Is(err, errLost) || t.Failed() {
			return
		}
	}
	t.Error("no loss was found without fsync, so the cuts prove nothing")
}

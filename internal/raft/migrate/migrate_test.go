package migrate

import (
	"errors"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/raft/bootstrap"
	"github.com/kith-go/kith/internal/raft/consensus"
	"github.com/kith-go/kith/internal/raft/wal"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest/memdisk"
)

const (
	dir = "/state"

	// Of the directory that oldDisk writes.
	snapshotIndex, commitIndex, lastIndex = 52, 90, 95
)

// oldDisk returns a disk with the directory of bravo, which has voted for charlie.
func oldDisk(t *testing.T, r recording) (*memdisk.Disk, tree) {
	t.Helper()
	d := memdisk.New()
	node := r.node(2, snapshotIndex, commitIndex, lastIndex)
	node.state.Term, node.state.Vote = 77, 3
	node.write(t, d.Mount(), dir, r)
	return d, readTree(t, d.Mount(), dir)
}

// checkMigrated checks the result for oldDisk, whose log ends at last.
func checkMigrated(t *testing.T, fs disk.FS, r recording, old tree, last uint64) {
	t.Helper()
	now := readTree(t, fs, dir)
	for path, content := range old {
		first, rest, _ := strings.Cut(path, string(filepath.Separator))
		if kept := filepath.Join(first+keptSuffix, rest); path != memberFile && now[kept] != content {
			t.Fatalf("%s is not kept as %s; there are: %v", path, kept, now)
		}
	}
	if strings.Contains(now.String(), newSuffix) {
		t.Fatalf("files are left over: %v", now)
	}

	id, _, err := bootstrap.InDirectory(fs, dir).Load()
	must(t, err)
	if id.RaftID != 2 || id.Record.ClusterID != testRecord().ClusterID {
		t.Fatalf("the identity is %+v", id)
	}

	m, err := consensus.ReadState(consensus.Config{Cluster: testRecord().cluster(1), Self: 2, FS: fs, Dir: dir, Log: quiet})
	must(t, err)
	if want := r.at(last); sum(m) != want.Sum || m.Revision() != want.Revision+1 || m.Index() != last+indexShift {
		t.Fatalf("the state has revision %d at index %d, and is not that after entry %d", m.Revision(), m.Index(), last)
	}
}

func TestRun(t *testing.T) {
	r := recordings(t)[0]
	d, old := oldDisk(t, r)
	fs := d.Mount()
	must(t, Run(fs, dir, quiet))

	log, found, err := wal.Open(fs, filepath.Join(dir, logDir), wal.Options{Foreground: true})
	must(t, err)
	must(t, log.Close())
	if want := (wal.State{Term: 77, Vote: 3, Commit: commitIndex + indexShift}); found.State != want {
		t.Errorf("Raft's state is %+v, want %+v", found.State, want)
	}
	if len(found.Entries) != lastIndex-commitIndex {
		t.Errorf("the log has %d entries that are not committed, want %d", len(found.Entries), lastIndex-commitIndex)
	}
	checkMigrated(t, fs, r, old, lastIndex)

	d.OnOp(func(op memdisk.Op) error {
		if op.Kind.Changes() {
			t.Errorf("the second run changes %s", op.Path)
		}
		return nil
	})
	must(t, Run(fs, dir, quiet))
}

// beforeEachChange runs a migration, and returns copies of the disk before each change and at the end.
func beforeEachChange(t *testing.T, d *memdisk.Disk) (copies []*memdisk.Disk) {
	t.Helper()
	d.OnOp(func(op memdisk.Op) error {
		if op.Kind.Changes() {
			copies = append(copies, d.Clone())
		}
		return nil
	})
	must(t, Run(d.Mount(), dir, quiet))
	d.OnOp(nil)
	return append(copies, d.Clone())
}

// TestCrashAtEveryStep kills the process or cuts the power before each change of the disk, and once
// more during the second attempt.
func TestCrashAtEveryStep(t *testing.T) {
	long.Test(t)
	r := recordings(t)[0]
	d, old := oldDisk(t, r)
	chance := rand.New(rand.NewPCG(1, 2))

	steps := beforeEachChange(t, d)
	if len(steps) < 20 {
		t.Fatalf("only %d steps", len(steps))
	}
	for _, step := range steps {
		for attempt := range 3 {
			first := step.Clone()
			if attempt > 0 {
				first.Crash(chance)
			}
			checkOneReleaseRuns(t, first.Mount(), old)

			again := beforeEachChange(t, first)
			checkMigrated(t, first.Mount(), r, old, lastIndex)

			second := again[chance.IntN(len(again))]
			second.Crash(chance)
			checkOneReleaseRuns(t, second.Mount(), old)
			must(t, Run(second.Mount(), dir, quiet))
			checkMigrated(t, second.Mount(), r, old, lastIndex)
		}
	}
}

// checkOneReleaseRuns checks that release 0.2.0 has all of its files as long as it accepts the identity.
func checkOneReleaseRuns(t *testing.T, fs disk.FS, old tree) {
	t.Helper()
	now := readTree(t, fs, dir)
	if bootstrap.FormatOf([]byte(now[identityFile])) > oldFormat {
		return
	}
	for path, content := range old {
		if now[path] != content {
			t.Fatalf("the identity is the old one, and %s has changed; there are: %v", path, now)
		}
	}
}

// TestDiskFailsAtEveryStep: the error names the cause, and the next attempt succeeds.
func TestDiskFailsAtEveryStep(t *testing.T) {
	long.Test(t)
	r := recordings(t)[0]
	original, old := oldDisk(t, r)

	for _, fault := range []error{syscall.ENOSPC, syscall.EIO} {
		for failing, failed := 1, true; failed; failing++ {
			d, ops := original.Clone(), 0
			failed = false
			d.OnOp(func(op memdisk.Op) error {
				ops++
				full := fault == syscall.ENOSPC && (op.Kind == memdisk.Write || op.Kind == memdisk.Create || op.Kind == memdisk.Mkdir)
				if ops >= failing && full || ops == failing && fault == syscall.EIO {
					failed = true
					return fault
				}
				return nil
			})
			err := Run(d.Mount(), dir, quiet)
			d.OnOp(nil)

			if err != nil && (!errors.Is(err, fault) || errors.Is(err, ErrDamaged)) {
				t.Fatalf("%v at operation %d: %v", fault, failing, err)
			}
			if fault == syscall.ENOSPC && failed && (err == nil || !strings.Contains(err.Error(), "make room")) {
				t.Fatalf("a full disk at operation %d: %v", failing, err)
			}

			checkOneReleaseRuns(t, d.Mount(), old)
			must(t, Run(d.Mount(), dir, quiet))
			checkMigrated(t, d.Mount(), r, old, lastIndex)
		}
	}
}

// edit replaces the only or the first file whose path begins with prefix.
func edit(t *testing.T, fs disk.FS, prefix string, change func([]byte)) {
	t.Helper()
	files := readTree(t, fs, dir)
	for path := range strings.FieldsSeq(files.String()) {
		if strings.HasPrefix(path, prefix) {
			content := []byte(files[path])
			change(content)
			must(t, disk.WriteFile(fs, filepath.Join(dir, path), content))
			return
		}
	}
	t.Fatalf("no file %s", prefix)
}

// TestTornTail: the last batch was not written completely when the power failed.
func TestTornTail(t *testing.T) {
	r := recordings(t)[0]
	fs := memdisk.New().Mount()
	node := r.node(2, snapshotIndex, snapshotIndex, snapshotIndex+20) // in two batches, then the state
	node.write(t, fs, dir, r)

	edit(t, fs, logDir, func(segment []byte) {
		const sector = 512
		last := len(strings.TrimRight(string(segment), "\x00")) / sector
		clear(segment[(last-1)*sector:])
	})

	old := readTree(t, fs, dir)
	must(t, Run(fs, dir, quiet))
	checkMigrated(t, fs, r, old, snapshotIndex+10)
}

// TestSnapshotAheadOfLog: the node crashed after it received a snapshot, and before it reset its log.
func TestSnapshotAheadOfLog(t *testing.T) {
	r := recordings(t)[0]
	d, _ := oldDisk(t, r)
	fs := d.Mount()
	writeSnapshot(t, fs, dir, 152, r.at(152))

	old := readTree(t, fs, dir)
	must(t, Run(fs, dir, quiet))
	checkMigrated(t, fs, r, old, 152)
}

func TestDamagedFiles(t *testing.T) {
	r := recordings(t)[0]
	flip := func(prefix string, offset int) func(*testing.T, disk.FS) {
		return func(t *testing.T, fs disk.FS) { edit(t, fs, prefix, func(b []byte) { b[offset] ^= 1 }) }
	}
	remove := func(name string) func(*testing.T, disk.FS) {
		return func(t *testing.T, fs disk.FS) { must(t, disk.RemoveAll(fs, filepath.Join(dir, name))) }
	}
	rewrite := func(n oldNode) func(*testing.T, disk.FS) {
		return func(t *testing.T, fs disk.FS) {
			must(t, disk.RemoveAll(fs, dir))
			n.write(t, fs, dir, r)
		}
	}

	for name, tc := range map[string]struct {
		damage func(*testing.T, disk.FS)
		want   string
	}{
		"identity":        {flip(identityFile, 120), "identity.json: wrong checksum"},
		"log":             {flip(logDir, 1100), ".wal at offset 1024"},
		"snapshot":        {flip(snapshotDir, 100), ".snap at offset 32"},
		"no log":          {remove(logDir), "is missing"},
		"no snapshot":     {remove(snapshotDir), "has no snapshot"},
		"entries missing": {rewrite(r.node(2, 0, 30, 20)), "entry 30 was committed"},
		"unknown command": {rewrite(oldNode{raftID: 2, entries: []wal.Entry{{Index: 2, Term: 1, Data: []byte{9 << 3, 1}}}}), "entry 2"},
	} {
		t.Run(name, func(t *testing.T) {
			d, _ := oldDisk(t, r)
			fs := d.Mount()
			tc.damage(t, fs)
			before := readTree(t, fs, dir)

			err := Run(fs, dir, quiet)
			if !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("got %v, want damage with %q", err, tc.want)
			}
			if after := readTree(t, fs, dir); !maps.Equal(before, after) {
				t.Errorf("the files changed from %v to %v", before, after)
			}
		})
	}
}

// TestNodeThatWasNoMember: a node that has promised a cluster must not form another one.
func TestNodeThatWasNoMember(t *testing.T) {
	for want, promise := range map[string]*record{"": nil, testRecord().ClusterID: testRecord()} {
		fs := memdisk.New().Mount()
		must(t, fs.MkdirAll(dir))
		writeIdentity(t, fs, dir, identity{Directory: strings.Repeat("a", 32), Name: "alpha", Promise: promise})
		must(t, Run(fs, dir, quiet))

		id, found, err := bootstrap.InDirectory(fs, dir).Load()
		if err != nil || !found || id.Record != nil || id.Seen != want {
			t.Errorf("got %+v, %v; want a node that has seen %q", id, err, want)
		}
	}
}

// TestSecondUpgrade: an operator returns to 0.2.0 with copies of the kept files, and upgrades later.
func TestSecondUpgrade(t *testing.T) {
	r := recordings(t)[0]
	d, first := oldDisk(t, r)
	fs := d.Mount()
	must(t, Run(fs, dir, quiet))

	must(t, disk.RemoveAll(fs, filepath.Join(dir, logDir)))
	must(t, disk.RemoveAll(fs, filepath.Join(dir, snapshotDir)))
	r.node(2, 152, 160, 160).write(t, fs, dir, r)
	second := readTree(t, fs, dir)
	maps.DeleteFunc(second, func(path, _ string) bool { return strings.Contains(path, keptSuffix) })

	must(t, Run(fs, dir, quiet))
	checkMigrated(t, fs, r, second, 160)
	got := readTree(t, fs, dir)[filepath.Join("log.0.2.0-1", "00000001.wal")]
	if got == "" || got != first[filepath.Join("log", "00000001.wal")] {
		t.Error("the log of the first upgrade is gone")
	}
}

func TestReadChangesNothing(t *testing.T) {
	r := recordings(t)[0]
	d, old := oldDisk(t, r)

	name, m, err := Read(d.Mount(), dir)
	must(t, err)
	if name != "bravo" || sum(m) != r.at(lastIndex).Sum {
		t.Errorf("got the state of %s at index %d", name, m.Index())
	}
	if now := readTree(t, d.Mount(), dir); !maps.Equal(now, old) {
		t.Errorf("the files changed to %v", now)
	}
}

package recovery

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/base/disk"
)

func TestVolumeCountsAsEmpty(t *testing.T) {
	for name, empty := range map[string]bool{
		".snapshot":                    true,
		".zfs":                         true,
		"lost+found":                   true,
		"System Volume Information":    true,
		".nfs000000000a1b2c3d00000001": true,
		".nfsrc":                       false,
		".ssh":                         false,
		"snapshot":                     false,
	} {
		dir := t.TempDir()
		must(t, os.Mkdir(filepath.Join(dir, name), 0o700))
		if err := CheckDirectory(dir, false); (err == nil) != empty {
			t.Errorf("with %s: %v", name, err)
		}
	}
}

// The file server's copy of a restore is not another restore.
func TestRestoreBesideSnapshots(t *testing.T) {
	member, _ := newMember(t)
	volume := t.TempDir()
	snapshots := filepath.Join(volume, ".snapshot")
	must(t, os.Mkdir(snapshots, 0o700))

	d, err := open(t, backupOf(t, member)).CreateDirectory(volume, "alpha")
	must(t, err)
	_, err = d.StartCluster(time.Now())
	must(t, errors.Join(err, d.Close()))

	copied := filepath.Join(t.TempDir(), "copy")
	must(t, os.CopyFS(copied, os.DirFS(volume)))
	must(t, os.Rename(copied, filepath.Join(snapshots, "hourly.0")))
	if found := Find(disk.System{}, volume, "alpha"); len(found) != 1 || found[0].Dir != volume {
		t.Errorf("the restores are %+v", found)
	}
}

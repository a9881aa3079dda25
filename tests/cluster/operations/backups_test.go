package operations_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/raft/recovery"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/tests/sim"
)

const backupEvery = 10 * time.Second

// withBackups runs fn with three nodes. dir returns the directory of a node, "" for none.
func withBackups(t *testing.T, keep int, dir func(node string) string, fn func(*testing.T, *kithtest.Cluster)) {
	t.Helper()
	opts := kithtest.Options{Conditions: sim.LAN, Patience: 2 * time.Minute, Configure: func(name string, cfg *kith.Config) {
		if dir(name) != "" {
			cfg.Backups = kith.Backups{Dir: dir(name), Every: backupEvery, Keep: keep}
		}
	}}
	kithtest.Virtual(t, 3, opts, fn)
}

// backupsIn verifies the backups in dir, and returns their descriptions in the order of their names.
func backupsIn(t *testing.T, dir string) (all []recovery.Info) {
	t.Helper()
	paths, _ := filepath.Glob(filepath.Join(dir, "kith-*.backup"))
	for _, path := range paths {
		f, err := os.Open(path)
		sim.Must(t, err)
		b, err := recovery.Read(f)
		f.Close()
		sim.Must(t, err)
		all = append(all, b.Info)
	}
	return all
}

// awaitBackup waits until n knows of a backup that is newer than the present one, and returns it.
func awaitBackup(c *kithtest.Cluster, n *kith.Node) *kithtype.BackupStatus {
	before := n.Status().Backup.Path
	c.Await("a backup", func() bool { return n.Status().Backup.Path != before })
	return n.Status().Backup
}

// awaitWarning waits until the warnings of n contain text or, if that is "", until there are none.
func awaitWarning(t *testing.T, c *kithtest.Cluster, n *kith.Node, text string) {
	t.Helper()
	c.Await(n.Name()+" to have the warnings: "+text, func() bool {
		time.Sleep(time.Second)
		warnings := strings.Join(n.Checkup(t.Context()).Warnings, "\n")
		return strings.Contains(warnings, text) && (text != "" || warnings == "")
	})
}

// There is one backup in each interval, also while nodes restart and die.
func TestScheduledBackups(t *testing.T) {
	long.Test(t)
	dir := filepath.Join(t.TempDir(), "new")
	withBackups(t, 5, func(string) string { return dir }, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		awaitBackup(c, c.Node("alpha"))
		c.Kill("alpha")
		c.Restart("alpha")

		c.Kill(awaitBackup(c, c.Node("bravo")).Node)
		survivor := c.Nodes()[0]
		revision := sim.MustSet(t, survivor, "greeting", "hello")
		for range 5 {
			awaitBackup(c, survivor)
		}

		all := backupsIn(t, dir)
		if len(all) != 5 || all[0].Revision < uint64(revision) {
			t.Fatalf("got %+v, want five backups after revision %d", all, revision)
		}
		for i, b := range all[1:] {
			if gap := b.Time.Sub(all[i].Time); gap < backupEvery-time.Second || gap > backupEvery+time.Second {
				t.Errorf("%v between two backups, want %v", gap, backupEvery)
			}
		}
	})
}

// An off-site directory gets each backup, too, and a shared one gets it once.
func TestEachDirectoryGetsBackups(t *testing.T) {
	long.Test(t)
	shared := t.TempDir()
	dirs := map[string]string{"alpha": shared, "bravo": shared, "charlie": t.TempDir()}
	withBackups(t, 100, func(node string) string { return dirs[node] }, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		time.Sleep(3*backupEvery + backupEvery/2)
		for node, dir := range dirs {
			if n := len(backupsIn(t, dir)); n != 4 {
				t.Errorf("%s has %d backups, want 4", node, n)
			}
		}
	})
}

// Backups continue, and doctor names the node, if a directory is broken or a clock is far ahead.
func TestBackupsGoRoundBadNodes(t *testing.T) {
	long.Test(t)
	root := t.TempDir()
	dir := func(node string) string { return filepath.Join(root, node) }
	sim.Must(t, os.WriteFile(dir("alpha"), nil, 0o600))

	withBackups(t, 100, dir, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		alpha, bravo := c.Node("alpha"), c.Node("bravo")
		awaitBackup(c, alpha)
		findings := sim.Diagnose(t, c, bravo)
		if !sim.Blames(findings, "alpha", "scheduled backups fail", dir("alpha")) || alpha.Status().Backup.Failures == 0 {
			t.Errorf("doctor does not name the directory of alpha:\n%s", sim.FaultsText(findings))
		}

		c.SetWallClock("charlie", 1000*time.Hour)
		c.Await("a backup of charlie", func() bool { return time.Until(bravo.Status().Backup.Time) > time.Hour })
		c.Kill("charlie")
		if b := awaitBackup(c, bravo); b.Node != "bravo" {
			t.Errorf("got %+v, want a backup of bravo", b)
		}

		sim.Must(t, os.Remove(dir("alpha")))
		c.Await("alpha to use its directory", func() bool { return alpha.Status().Backup.Error == "" })
	})
}

// A node without a directory notices that the only node with one is gone.
func TestOldBackupIsReported(t *testing.T) {
	long.Test(t)
	dirs := map[string]string{"alpha": t.TempDir()}
	withBackups(t, 0, func(node string) string { return dirs[node] }, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		bravo := c.Node("bravo")
		awaitBackup(c, c.Node("alpha"))
		awaitWarning(t, c, bravo, "")

		c.Kill("alpha")
		awaitWarning(t, c, bravo, "the last scheduled backup is old: alpha made it")
		if metrics := sim.AskAPI(t, bravo, "/metrics").Body.String(); !strings.Contains(metrics, "\nkith_backup_age_seconds ") {
			t.Errorf("the metrics have no age:\n%s", metrics)
		}

		_, err := bravo.KV().Delete(t.Context(), "kith/backup")
		sim.Must(t, err)
		awaitWarning(t, c, bravo, "")
	})
}

// The nodes still learn of each other's backups when no key may grow.
func TestBackupsAtQuota(t *testing.T) {
	long.Test(t)
	dir := t.TempDir()
	withBackups(t, 100, func(string) string { return dir }, func(t *testing.T, c *kithtest.Cluster) {
		alpha := c.Node("alpha")
		awaitBackup(c, alpha)
		for i := range 8 {
			sim.MustSet(t, alpha, fmt.Sprint("large/", i), strings.Repeat("x", 256<<10))
		}
		sim.Must(t, alpha.SetLimits(t.Context(), kith.Limits{StateBytes: 1 << 20}))

		before := len(backupsIn(t, dir))
		time.Sleep(3 * backupEvery)
		if made := len(backupsIn(t, dir)) - before; made < 2 || made > 4 {
			t.Errorf("%d backups in three intervals", made)
		}
	})
}

// A cluster that starts empty in place of another one leaves the backups of that one alone.
func TestBackupsOfFormerClusterStay(t *testing.T) {
	long.Test(t)
	dir := t.TempDir()
	for _, run := range []string{"former", "new"} {
		t.Run(run, func(t *testing.T) {
			withBackups(t, 1, func(string) string { return dir }, func(t *testing.T, c *kithtest.Cluster) {
				awaitBackup(c, c.Node("alpha"))
				awaitBackup(c, c.Node("alpha"))
			})
		})
	}

	if all := backupsIn(t, dir); len(all) != 2 || all[0].Cluster == all[1].Cluster {
		t.Errorf("got %+v, want one backup of each cluster", all)
	}
}

func TestInvalidBackupsConfig(t *testing.T) {
	for want, b := range map[string]kith.Backups{
		"needs a directory":  {Every: time.Hour},
		"less than a second": {Dir: "backups", Every: -time.Hour},
		"negative":           {Dir: "backups", Keep: -1},
	} {
		if _, err := kith.Start(t.Context(), kith.Config{Backups: b}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want %q", b, err, want)
		}
	}
}

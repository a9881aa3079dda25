package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/cron"
	"github.com/kith-go/kith/internal/raft/recovery"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/openstack"
	"github.com/kith-go/kith/openstack/cluster"
	"github.com/kith-go/kith/openstack/internal/cloudtest"
	"github.com/kith-go/kith/transport"
)

// text is a backup with that content, which fails at its end if err is not nil.
type text struct {
	content string
	err     error
}

func (s text) Backup(_ context.Context, w io.Writer) error {
	if _, err := io.WriteString(w, s.content); err != nil {
		return err
	}
	return s.err
}

func TestKeep(t *testing.T) {
	client, container := container(t)
	names := func() string { return strings.Join(objects(t, client, container), " ") }
	take := func(b cluster.Backups) string {
		t.Helper()
		b.Client, b.Container, b.Cluster = client, container, "shop"
		taken, err := b.Take(t.Context(), text{content: "state"})
		if err != nil {
			t.Fatal(err)
		}
		return taken.Name
	}
	first := take(cluster.Backups{})
	for _, other := range []string{"shop/notes.txt", "web/20200101T030000.000000Z", "shop/20200101T030000.000000Z", "shop/20200102T030000.000000Z", "shop/20200103T030000.000000Z"} {
		if _, err := client.Upload(t.Context(), container, other, strings.NewReader("old"), openstack.UploadOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	const others = " shop/notes.txt web/20200101T030000.000000Z"
	second := take(cluster.Backups{Keep: 3, MaxAge: 24 * time.Hour})
	if want := "shop/20200103T030000.000000Z " + first + " " + second + others; names() != want {
		t.Errorf("with 3 backups, and those of a day, there are\n%s, want\n%s", names(), want)
	}
	third := take(cluster.Backups{Keep: 1, MaxAge: 24 * time.Hour})
	if want := first + " " + second + " " + third + others; names() != want {
		t.Errorf("with 1 backup, and those of a day, there are\n%s, want\n%s", names(), want)
	}
	fourth := take(cluster.Backups{Keep: 2})
	if want := third + " " + fourth + others; names() != want {
		t.Errorf("with 2 backups there are\n%s, want\n%s", names(), want)
	}
}

// TestKeepNew: a new backup is not deleted, although the clock of another machine was ahead, and whatever Keep is.
func TestKeepNew(t *testing.T) {
	client, container := container(t)
	backups := cluster.Backups{Client: client, Container: container, Cluster: "shop"}
	if err := client.CreateContainer(t.Context(), container, nil); err != nil {
		t.Fatal(err)
	}
	const ahead = "shop/20990101T030000.000000Z"
	if _, err := client.Upload(t.Context(), container, ahead, strings.NewReader("old"), openstack.UploadOptions{}); err != nil {
		t.Fatal(err)
	}
	for _, backups.Keep = range []int{1, -1} {
		taken, err := backups.Take(t.Context(), text{content: "state"})
		if err != nil {
			t.Fatal(err)
		}
		if left := objects(t, client, container); !slices.Contains(left, taken.Name) {
			t.Errorf("Keep %d: took %s, and there are %v", backups.Keep, taken.Name, left)
		}
	}
}

// lookingAt is a backup that contains the names of the files in a directory.
type lookingAt string

func (dir lookingAt) Backup(_ context.Context, w io.Writer) error {
	files, err := os.ReadDir(string(dir))
	fmt.Fprint(w, files)
	return err
}

// TestKilledBackup: while a backup is made, there is no file with the state that a killed process would leave.
func TestKilledBackup(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("open files cannot be removed")
	}
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	backups := cluster.Backups{Client: login(t, cloudtest.New()), Container: "backups", Cluster: "shop"}
	if _, err := backups.Take(t.Context(), lookingAt(dir)); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "kith.backup")
	if _, err := backups.Fetch(t.Context(), "", path); err != nil {
		t.Fatal(err)
	}
	if files, err := os.ReadFile(path); string(files) != "[]" {
		t.Errorf("there are the files %s, %v", files, err)
	}
}

// TestFailedBackup: what is incomplete or damaged is no backup, and deletes and replaces nothing.
func TestFailedBackup(t *testing.T) {
	cloud := cloudtest.New()
	backups := cluster.Backups{Client: login(t, cloud), Container: "backups", Cluster: "shop", Keep: 1}
	path := filepath.Join(t.TempDir(), "kith.backup")
	if _, err := backups.Fetch(t.Context(), "", path); !errors.Is(err, openstack.ErrNotFound) {
		t.Errorf("without a container the error is %v", err)
	}
	good, err := backups.Take(t.Context(), text{content: "state"})
	if err != nil {
		t.Fatal(err)
	}
	noQuorum := errors.New("no quorum")
	if _, err := backups.Take(t.Context(), text{"sta", noQuorum}); !errors.Is(err, noQuorum) {
		t.Errorf("the error is %v, want %v", err, noQuorum)
	}
	if left := objects(t, backups.Client, "backups"); len(left) != 1 || left[0] != good.Name {
		t.Errorf("the backups are %v, want %s", left, good.Name)
	}
	if fetched, err := backups.Fetch(t.Context(), "", path); err != nil || fetched != good {
		t.Errorf("fetched %+v, %v, want %+v", fetched, err, good)
	}
	if _, err := backups.Fetch(t.Context(), "shop/other", path); !errors.Is(err, cluster.ErrNoBackup) {
		t.Errorf("an unknown name: %v", err)
	}
	cloud.Corrupt("backups", good.Name, []byte("stale"))
	if _, err := backups.Fetch(t.Context(), good.Name, path); !errors.Is(err, openstack.ErrChecksum) {
		t.Errorf("a damaged backup: %v", err)
	}
	if content, err := os.ReadFile(path); string(content) != "state" {
		t.Errorf("the file has %q, %v", content, err)
	}
}

// TestScheduledBackups: three nodes have the same schedule, and make one backup at each time. A new cluster begins with
// the latest.
func TestScheduledBackups(t *testing.T) {
	long.Test(t)
	client, container := container(t)
	backups := cluster.Backups{Client: client, Container: container, Cluster: "shop", Keep: 100}
	c := kithtest.Start(t, 3, kithtest.Options{})
	if _, err := c.Node("alpha").KV().Set(t.Context(), "motd", []byte("good morning")); err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex // guards calls
	calls := make(map[string]int)
	for _, node := range c.Nodes() {
		backup := backups.Handler(node)
		counted := func(ctx context.Context, m transport.Message) (transport.Message, error) {
			mu.Lock()
			calls[m.Header[cron.FireTime]]++
			mu.Unlock()
			return backup(ctx, m)
		}
		if err := node.Handle("backup", counted); err != nil {
			t.Fatal(err)
		}
		schedule, err := cron.Add(t.Context(), node, "@every 1s", "backup", nil, cron.Name("backup"), cron.Logger(logger(t)))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(schedule.Stop)
	}
	var status cron.Status
	c.Await("three backups", func() bool {
		job, err := kv.Typed[cron.Status](c.Node("bravo").KV(), cron.Prefix, nil).Get(t.Context(), "backup")
		status = job.Value
		all, _ := backups.List(t.Context()) // an error means that there is no container yet
		return err == nil && len(all) >= 3
	})
	if status.Last.Error != "" {
		t.Errorf("the last backup failed: %s", status.Last.Error)
	}
	mu.Lock()
	for at, n := range calls {
		if n != 1 {
			t.Errorf("%d backups at %s", n, at)
		}
	}
	mu.Unlock()

	path := filepath.Join(t.TempDir(), "kith.backup")
	if _, err := backups.Fetch(t.Context(), "", path); err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "alpha")
	restore(t, path, dir)
	list := c.Peers()
	for i := range list.Peers {
		c.Kill(list.Peers[i].Name)
	}
	list.Peers = list.Peers[:1]
	node := startNode(t, kith.Config{Name: "alpha", Peers: list, Key: c.Key(), Dir: dir, Logger: logger(t)})
	entry, err := node.KV().Get(t.Context(), "motd")
	if err != nil || string(entry.Value) != "good morning" {
		t.Errorf("the restored cluster has %q, %v", entry.Value, err)
	}
}

// restore does what kith restore does.
func restore(t *testing.T, path, dir string) {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		t.Fatal(err)
	}
	backup, err := recovery.Open(f, info.Size())
	if err != nil {
		t.Fatal(err)
	}
	d, err := backup.CreateDirectory(dir, "alpha")
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if _, err := d.StartCluster(time.Now()); err != nil {
		t.Fatal(err)
	}
}

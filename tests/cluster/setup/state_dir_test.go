package setup_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/safefile"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memdisk"
	"github.com/kith-go/kith/tests/sim"
)

// A second node with the same state directory fails to start, names the process that has it, and does not
// disturb that one.
func TestStateDirectoryInUse(t *testing.T) {
	long.Test(t)
	sim.IsolatedEnv(t)
	dir := filepath.Join(t.TempDir(), "state")
	first := sim.StartNode(t, kith.Config{Name: "alpha", Peers: sim.LoopbackPeers(t, "alpha"), Dir: dir})
	sim.MustSet(t, first, "k", "v")
	second, err := kith.Start(t.Context(), kith.Config{Name: "alpha", Peers: sim.LoopbackPeers(t, "alpha"), Dir: dir})
	if err == nil {
		second.Close()
		t.Fatal("a second node started with the same directory")
	}
	for _, word := range []string{dir, fmt.Sprintf("process %d", os.Getpid()), "stop that process", "Config.Dir"} {
		if !strings.Contains(err.Error(), word) {
			t.Errorf("%q does not contain %q", err, word)
		}
	}
	sim.MustSet(t, first, "k", "w")
	first.Close()
	again := sim.StartNode(t, kith.Config{Name: "alpha", Peers: sim.LoopbackPeers(t, "alpha"), Dir: dir})
	if got := sim.MustGet(t, again, "k"); got != "w" {
		t.Errorf("after a restart the key is %q", got)
	}
}

// A cluster that has shrunk to one node still has its state after a restart.
func TestLastPeerKeepsState(t *testing.T) {
	path := filepath.Join(sim.IsolatedEnv(t), "peers.json")
	list := sim.LoopbackPeers(t, "alpha", "bravo") // one voter
	writePeers(t, list, path)
	alpha := sim.StartNode(t, kith.Config{Name: "alpha", BootstrapVoters: []string{"alpha"}})
	sim.MustSet(t, alpha, "k", "v")
	alpha.Close()
	if err := list.Remove("bravo"); err != nil {
		t.Fatal(err)
	}
	writePeers(t, list, path)
	if got := sim.MustGet(t, sim.StartNode(t, kith.Config{Name: "alpha"}), "k"); got != "v" {
		t.Errorf("the key is %q", got)
	}
}

func TestUncreatableStateDirectory(t *testing.T) {
	dir := sim.IsolatedEnv(t)
	file := filepath.Join(dir, "file")
	os.WriteFile(file, nil, 0o600)
	_, err := kith.Start(t.Context(), kith.Config{Name: "alpha", Peers: sim.LoopbackPeers(t, "alpha", "bravo"), Dir: filepath.Join(file, "below")})
	if err == nil || !strings.Contains(err.Error(), "Config.Dir") {
		t.Errorf("got %v; want an error that names Config.Dir", err)
	}
}

// A start with a read-only state directory fails with an error that names it and the option to change.
func TestReadOnlyDirectory(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{Absent: []string{"charlie"}}, func(t *testing.T, c *kithtest.Cluster) {
		readOnly := func(op memdisk.Op) error {
			if op.Kind.Changes() || op.Kind == memdisk.Lock {
				return &os.PathError{Op: "open", Path: op.Path, Err: syscall.EROFS}
			}
			return nil
		}
		refused := func(what string) {
			t.Helper()
			c.Disk("charlie").OnOp(readOnly)
			_, err := c.TryStart("charlie")
			c.Disk("charlie").OnOp(nil)
			if !errors.Is(err, syscall.EROFS) {
				t.Fatalf("%s: started with %v", what, err)
			}
			for _, word := range []string{"state directory", "/charlie", "Config.Dir", "--dir"} {
				if !strings.Contains(err.Error(), word) {
					t.Errorf("%s: %q does not contain %q", what, err, word)
				}
			}
		}
		refused("its first start")
		c.Restart("charlie")
		sim.CheckCluster(t, c)
		sim.MustSet(t, c.Node("charlie"), "k", "v")
		c.Kill("charlie")
		refused("a later start")
		if got := sim.MustGet(t, c.Restart("charlie"), "k"); got != "v" {
			t.Errorf("after a restart the key is %q", got)
		}
		sim.CheckCluster(t, c)
	})
}

// Peers files, keys and directories that belong to another user are refused, as are named pipes.
func TestFilesOfOtherUsersRefused(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root can change the owner of files")
	}
	const otherUser = 12345
	dir := sim.IsolatedEnv(t)
	path := filepath.Join(dir, "peers.json")
	writePeers(t, sim.LoopbackPeers(t, "solo"), path)
	refused := func(what string, cfg kith.Config, want error) {
		t.Helper()
		node, err := kith.Start(t.Context(), cfg)
		if err == nil {
			node.Close()
		}
		if err == nil || want != nil && !errors.Is(err, want) || !strings.Contains(err.Error(), dir) {
			t.Errorf("%s: got %v, want %v", what, err, want)
		}
	}
	key := filepath.Join(dir, "key")
	if err := errors.Join(os.WriteFile(key, []byte(kith.NewKey()), 0o600), os.Chown(key, otherUser, 0)); err != nil {
		t.Fatal(err)
	}
	refused("a key of another user", kith.Config{}, safefile.ErrOtherUser)
	if err := errors.Join(os.Remove(key), os.Chown(path, otherUser, 0)); err != nil {
		t.Fatal(err)
	}
	refused("a peers file of another user", kith.Config{}, safefile.ErrOtherUser)
	data, link := filepath.Join(dir, "data"), filepath.Join(dir, "link")
	if err := errors.Join(os.Mkdir(data, 0o755), os.Symlink(data, link), os.Lchown(link, otherUser, 0)); err != nil {
		t.Fatal(err)
	}
	own := sim.LoopbackPeers(t, "solo")
	refused("a link of another user to a directory", kith.Config{Peers: own, Dir: filepath.Join(link, "solo")}, safefile.ErrOtherUser)
	if err := os.Chown(data, otherUser, 0); err != nil {
		t.Fatal(err)
	}
	refused("a directory of another user", kith.Config{Peers: own, Dir: data}, safefile.ErrOtherUser)
	if left, err := os.ReadDir(data); err != nil || len(left) > 0 {
		t.Errorf("the refused directory contains %v, %v", left, err)
	}
	if err := errors.Join(os.Remove(path), exec.Command("mkfifo", "-m", "600", path).Run()); err != nil {
		t.Fatal(err)
	}
	refused("a named pipe", kith.Config{}, nil)
	if err := errors.Join(os.Remove(path), os.WriteFile(path, []byte(`["10.1.0.1:8300"]`), 0o600)); err != nil {
		t.Fatal(err)
	}
	if _, err := kith.Start(t.Context(), kith.Config{}); err == nil || !strings.Contains(err.Error(), "$PEERS_PATH") {
		t.Errorf("another program's file: %v; want an error that names $PEERS_PATH", err)
	}
}

// Two clusters whose nodes have the same names and ports get separate state directories, and a node refuses
// the directory of another cluster.
func TestSecondClusterOnOneMachine(t *testing.T) {
	dir := sim.IsolatedEnv(t)
	list := sim.LoopbackPeers(t, "alpha", "bravo")
	var dirs []string
	for _, project := range []string{"shop", "blog", "shop"} {
		path := filepath.Join(dir, project, "peers.json")
		writePeers(t, list, path)
		node := sim.StartNode(t, kith.Config{Name: "alpha", PeersPath: path})
		dirs = append(dirs, node.Status().Dir)
		node.Close()
	}
	if dirs[0] == dirs[1] || dirs[0] != dirs[2] {
		t.Errorf("directories: %q", dirs)
	}
	shop := list.Clone()
	for _, cluster := range []string{"shop", "blog"} {
		shop.Info = map[string]any{"cluster": cluster}
		node, err := kith.Start(t.Context(), kith.Config{Name: "alpha", Peers: shop, Dir: filepath.Join(dir, "data")})
		if err == nil {
			node.Close()
		}
		if (cluster == "shop") != (err == nil) || err != nil && (!strings.Contains(err.Error(), `"shop"`) || !strings.Contains(err.Error(), "Config.Dir")) {
			t.Errorf("%s: %v", cluster, err)
		}
	}
}

package recovery

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/internal/raft/bootstrap"
	"github.com/kith-go/kith/internal/raft/consensus/store"
	"github.com/kith-go/kith/peers"
)

// clusterOf returns the ID of the cluster in a state directory, "" if the directory is unused.
func clusterOf(t *testing.T, dir string) string {
	t.Helper()
	id, found, err := bootstrap.InDirectory(disk.System{}, dir, store.StateFiles()...).Load()
	must(t, err)
	if !found {
		return ""
	}
	return id.Record.ClusterID
}

func saveBase(t *testing.T, dir, name string) {
	t.Helper()
	list := &peers.Peers{Peers: []*peers.Peer{{PID: 9, Name: name, IPAddr: "10.0.0.9", Port: 6000}}}
	must(t, peerlist.Base{Read: list}.Save(disk.System{}, dir))
}

func TestReset(t *testing.T) {
	dir, _ := newMember(t)
	saveBase(t, dir, "zulu")
	cluster, agree := clusterOf(t, dir), func() error { return nil }

	refused := errors.New("no")
	if _, err := Reset(dir, func() error { return refused }); !errors.Is(err, refused) {
		t.Errorf("without consent: %v", err)
	}
	held, err := lock(dir)
	must(t, err)
	if _, err := Reset(dir, agree); err == nil || !strings.Contains(err.Error(), "in use") {
		t.Errorf("beside a node: %v", err)
	}
	must(t, held.Close())
	if clusterOf(t, dir) != cluster {
		t.Fatal("a reset that failed has changed the directory")
	}

	former, err := Reset(dir, agree)
	must(t, err)
	if clusterOf(t, dir) != "" || exists(filepath.Join(dir, peerlist.BaseFile)) {
		t.Error("the directory still has state")
	}
	if kept, _ := filepath.Glob(former); len(kept) < 3 {
		t.Errorf("%s matches %v", former, kept)
	}

	for _, path := range []string{dir, filepath.Dir(dir), filepath.Join(dir, "missing")} {
		if _, err := Reset(path, agree); err == nil || !strings.Contains(err.Error(), "has no state") {
			t.Errorf("%s: %v", path, err)
		}
	}
}

func TestResetAfterInterruption(t *testing.T) {
	dir, _ := newMember(t)
	must(t, os.Remove(filepath.Join(dir, identityFile)))

	_, err := Reset(dir, func() error { return nil })
	must(t, err)
	if clusterOf(t, dir) != "" {
		t.Error("the directory still has state")
	}
}

func TestReplaceDirectory(t *testing.T) {
	dir, _ := newMember(t)
	backup := open(t, backupOf(t, dir))
	r := start(t, dir)
	propose(t, r, set("after the backup"))
	must(t, r.Close())
	saveBase(t, dir, "zulu")
	cluster := clusterOf(t, dir)

	if _, err := backup.CreateDirectory(dir, "alpha"); !errors.Is(err, ErrHasState) {
		t.Errorf("CreateDirectory: %v", err)
	}
	d, err := backup.ReplaceDirectory(dir, "alpha")
	must(t, err)
	if clusterOf(t, dir) != cluster {
		t.Error("the state has changed before StartCluster")
	}
	former, err := d.StartCluster(time.Now())
	must(t, errors.Join(err, d.Close()))
	if kept, _ := filepath.Glob(former); len(kept) < 3 {
		t.Errorf("%s matches %v", former, kept)
	}

	d, err = OpenDirectory(dir)
	must(t, err)
	defer d.Close()
	if d.State.Len() != 1 || clusterOf(t, dir) == cluster {
		t.Errorf("%d keys in cluster %s", d.State.Len(), clusterOf(t, dir))
	}

	// The node's file is an edit of the list in the backup, not of the file that it read last.
	base, err := peerlist.LoadBase(disk.System{}, dir)
	if err != nil || len(base.Read.Peers) != 2 {
		t.Errorf("the base is %v, %v", base.Read, err)
	}
}

func TestReplaceDirectoryKeepsOtherFiles(t *testing.T) {
	dir, _ := newMember(t)
	other := t.TempDir()
	must(t, os.WriteFile(filepath.Join(other, "thesis"), nil, 0o600))

	_, err := open(t, backupOf(t, dir)).ReplaceDirectory(other, "alpha")
	if err == nil || !strings.Contains(err.Error(), "it has thesis") {
		t.Errorf("in a directory that no node has used: %v", err)
	}
}

// The addresses that a former cluster has confirmed say nothing about the next one.
func TestAddressesEndWithCluster(t *testing.T) {
	for name, end := range map[string]func(dir string) error{
		"reset": func(dir string) error {
			_, err := Reset(dir, func() error { return nil })
			return err
		},
		"recover": func(dir string) error {
			d, err := OpenDirectory(dir)
			must(t, err)
			_, err = d.StartCluster(time.Now())
			return errors.Join(err, d.Close())
		},
	} {
		dir, _ := newMember(t)
		path := filepath.Join(dir, "addresses.json")
		must(t, disk.WriteFile(disk.System{}, path, []byte(`{"confirmed":"10.0.0.1:7000"}`)))
		if must(t, end(dir)); exists(path) {
			t.Errorf("%s keeps the addresses", name)
		}
	}
}

package recovery

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/raftnode"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/internal/raft/bootstrap"
	"github.com/kith-go/kith/internal/raft/consensus"
	"github.com/kith-go/kith/internal/raft/consensus/store"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/testutil/leak"
)

func TestMain(m *testing.M) { leak.Main(m) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// start starts the only member of the cluster whose state is in dir.
func start(t *testing.T, dir string) *consensus.Replica {
	t.Helper()
	id, _, err := bootstrap.InDirectory(disk.System{}, dir).Load()
	must(t, err)
	began := time.Now()
	r, err := consensus.Start(consensus.Config{
		Cluster: id.Record.InitialState(), Self: id.RaftID, Name: id.Name, PID: 1, Incarnation: uint64(began.UnixNano()), FS: disk.System{}, Dir: dir,
		Dial: func(context.Context, *statepb.Member, string, link.Purpose) (net.Conn, link.Identity, error) {
			return nil, link.Identity{}, errors.New("no answer")
		},
		Notifier: new(consensus.Notifier), Clock: func() time.Duration { return time.Since(began) }, Log: slog.New(slog.DiscardHandler),
		SessionTTL: 5 * time.Second, SessionGrace: time.Second, SegmentBytes: 64 << 10,
	})
	must(t, err)
	t.Cleanup(func() { r.Close() })
	return r
}

func propose(t *testing.T, r *consensus.Replica, c *statepb.Command) *statepb.Result {
	t.Helper()
	result, err := r.Propose(t.Context(), c)
	if err != nil || result.Code != statepb.Result_OK {
		t.Fatal(result, err)
	}
	return result
}

func set(key string) *statepb.Command {
	return &statepb.Command{Op: &statepb.Command_Txn{Txn: &statepb.Txn{Then: []*statepb.Op{{Key: key, Value: []byte(key)}}}}}
}

// acquire takes the lock for the replica's own session and returns the token.
func acquire(t *testing.T, r *consensus.Replica) uint64 {
	t.Helper()
	s, err := r.Session(t.Context())
	must(t, err)
	return propose(t, r, &statepb.Command{Op: &statepb.Command_Enter{Enter: &statepb.Enter{
		Queue: &statepb.QueueName{Name: "lock"}, Session: s.ID, Member: "m", Limit: 1,
	}}}).Token
}

// newMember creates a cluster of one node in a directory, with a peers list, a key and a lock that is held.
func newMember(t *testing.T) (dir string, token uint64) {
	t.Helper()
	dir = t.TempDir()
	must(t, bootstrap.InDirectory(disk.System{}, dir).Save(bootstrap.NewCluster("alpha", 1, time.Now())))
	r := start(t, dir)
	propose(t, r, &statepb.Command{Op: &statepb.Command_SetPeers{SetPeers: &statepb.SetPeers{Peers: []*statepb.Peer{
		{Name: "alpha", Pid: 1, Entry: []byte(`{"pid":1,"name":"alpha","ip_address":"10.0.0.1","port":6000}`)},
		{Name: "bravo", Pid: 2, Entry: []byte(`{"pid":2,"name":"bravo","ip_address":"10.0.0.2","port":6000}`)},
	}}}})
	propose(t, r, set("a"))
	token = acquire(t, r)
	must(t, r.Close())
	return dir, token
}

// backupOf returns a backup of the state in a directory.
func backupOf(t *testing.T, dir string) []byte {
	t.Helper()
	r := start(t, dir)
	defer r.Close()
	must(t, r.Barrier(t.Context()))
	s, err := r.Snapshot(t.Context())
	must(t, err)
	var b bytes.Buffer
	must(t, Write(t.Context(), &b, s, time.Now(), "1.2.3"))
	return b.Bytes()
}

func open(t *testing.T, text []byte) *Backup {
	t.Helper()
	b, err := Open(bytes.NewReader(text), int64(len(text)))
	must(t, err)
	return b
}

// TestDamagedBackup: truncated, damaged and foreign files are errors.
func TestDamagedBackup(t *testing.T) {
	dir, _ := newMember(t)
	text := backupOf(t, dir)
	if b := open(t, text); b.Keys != 1 || b.Revision == 0 || len(b.Cluster) != 32 || b.Version != "1.2.3" || time.Since(b.Time) > time.Hour {
		t.Errorf("got %+v", b.Info)
	}
	check := func(what string, at int, text []byte) {
		if _, err := Open(bytes.NewReader(text), int64(len(text))); err == nil {
			t.Errorf("%s at %d: no error", what, at)
		} else if at > 20 && !errors.Is(err, ErrDamaged) {
			t.Errorf("%s at %d: %v", what, at, err)
		}
	}
	for at := range text {
		check("cut", at, text[:at])
		flipped := slices.Clone(text)
		flipped[at] ^= 1
		check("flip", at, flipped)
	}
	for _, foreign := range []string{"", "x", strings.Repeat("kith", 100)} {
		if _, err := Open(strings.NewReader(foreign), int64(len(foreign))); !errors.Is(err, ErrNotBackup) {
			t.Errorf("%.10q: %v", foreign, err)
		}
	}
}

// TestRestore: the new cluster has the keys and the peers list of the backup, the lock is free, and its token is higher than all before, also
// than those of an earlier cluster from the same backup (S19).
func TestRestore(t *testing.T) {
	dir, token := newMember(t)
	text := backupOf(t, dir)
	clusters := make(map[string]bool)
	for range 2 {
		path := filepath.Join(t.TempDir(), "new", "alpha")
		d, err := open(t, text).CreateDirectory(path, "alpha")
		must(t, err)
		if _, err := OpenDirectory(path); err == nil || !strings.Contains(err.Error(), "in use") {
			t.Errorf("a directory in use: %v", err)
		}
		if former, err := d.StartCluster(time.Now()); former != "" || err != nil {
			t.Error(former, err)
		}
		must(t, d.Close())
		r := start(t, path)
		next := acquire(t, r)
		if next <= token {
			t.Errorf("token %d after %d", next, token)
		}
		token = next
		r.View(func(m *state.Machine) {
			clusters[m.Cluster().GetId()] = true
			if item, _ := m.Get("a"); string(item.Value) != "a" || len(m.Cluster().GetPeers()) != 2 || len(m.Cluster().GetMembers()) != 1 {
				t.Errorf("a is %q in %v", item.Value, m.Cluster())
			}
		})
		base, err := peerlist.LoadBase(disk.System{}, path)
		must(t, err)
		if want := new(raftnode.ListDecoder).Decode(d.State.Cluster()); len(want.Peers) != 2 || !peerlist.Same(base.Read, want) {
			t.Errorf("the peers list is %+v, want %+v", base.Read, want)
		}
		must(t, r.Close())
		if _, err := open(t, text).CreateDirectory(path, "alpha"); err == nil || !strings.Contains(err.Error(), "not empty") {
			t.Errorf("a directory with state: %v", err)
		}
	}
	if len(clusters) != 2 {
		t.Errorf("the clusters have the IDs %v", clusters)
	}
}

// A recovery records which peers the cluster had, and keeps the list that the node has read.
func TestRecoverRecordsPeers(t *testing.T) {
	dir, _ := newMember(t)
	saveBase(t, dir, "zulu")
	d, err := OpenDirectory(dir)
	must(t, err)
	_, err = d.StartCluster(time.Now())
	must(t, errors.Join(err, d.Close()))

	base, err := peerlist.LoadBase(disk.System{}, dir)
	must(t, err)
	if _, err := base.Read.Get("zulu"); err != nil || !peerlist.Same(base.Restored, new(raftnode.ListDecoder).Decode(d.State.Cluster())) {
		t.Errorf("the node has read %+v, and the restored list is %+v", base.Read, base.Restored)
	}
}

// TestRecover: the state directory of a node becomes that of a new cluster, and the former content is kept.
func TestRecover(t *testing.T) {
	dir, token := newMember(t)
	d, err := OpenDirectory(dir)
	must(t, err)
	former := d.State.Cluster().GetId()
	kept, err := d.StartCluster(time.Now())
	must(t, err)
	must(t, d.Close())
	r := start(t, dir)
	if next := acquire(t, r); next <= token {
		t.Errorf("token %d after %d", next, token)
	}
	must(t, r.Close())
	if files, err := filepath.Glob(kept); len(files) != 4 || !strings.HasPrefix(kept, dir) {
		t.Errorf("the former state is in %s: %q, %v", kept, files, err)
	}
	d, err = OpenDirectory(dir)
	must(t, err)
	if _, ok := d.State.Get("a"); !ok || d.Name != "alpha" || d.State.Cluster().GetId() == former {
		t.Errorf("the directory has the state of %s in %v", d.Name, d.State.Cluster())
	}
	must(t, d.Close())
	if _, err := OpenDirectory(t.TempDir()); err == nil {
		t.Error("an empty directory has a state")
	}
}

// TestInterrupted: if the process dies while it exchanges the content of a directory, the next attempt completes that.
func TestInterrupted(t *testing.T) {
	dir, _ := newMember(t)
	d, err := OpenDirectory(dir)
	must(t, err)
	former := d.State.Cluster().GetId()
	must(t, d.create(filepath.Join(dir, newDir), time.Now()))
	must(t, os.Remove(filepath.Join(dir, identityFile)))
	must(t, os.RemoveAll(filepath.Join(dir, "log")))
	must(t, os.Rename(filepath.Join(dir, newDir, "log"), filepath.Join(dir, "log")))
	must(t, d.Close())
	if _, err := OpenDirectory(dir); err == nil || !strings.Contains(err.Error(), "complete now") {
		t.Errorf("opened an incomplete directory: %v", err)
	}
	d, err = OpenDirectory(dir)
	must(t, err)
	if _, ok := d.State.Get("a"); !ok || d.State.Cluster().GetId() == former {
		t.Errorf("the state is %v", d.State.Cluster())
	}
	must(t, d.Close())
}

// A node that must not take part any more, after a failed fsync or a divergence, can be recovered from.
func TestRecoverMarkedDirectory(t *testing.T) {
	for _, marker := range store.MarkerFiles() {
		t.Run(marker, func(t *testing.T) {
			dir, _ := newMember(t)
			must(t, os.WriteFile(filepath.Join(dir, marker), []byte("input/output error"), 0o600))

			d, err := OpenDirectory(dir)
			must(t, err)
			_, err = d.StartCluster(time.Now())
			must(t, errors.Join(err, d.Close()))

			r := start(t, dir)
			propose(t, r, set("b"))
			r.View(func(m *state.Machine) {
				if _, ok := m.Get("a"); !ok {
					t.Error("the key is lost")
				}
			})
		})
	}
}

// A member that has not received anything yet would begin an empty cluster.
func TestRecoverRefusesEmptyMember(t *testing.T) {
	dir, id := t.TempDir(), bootstrap.NewCluster("alpha", 1, time.Now())
	id.Name, id.RaftID = "bravo", 2
	must(t, bootstrap.InDirectory(disk.System{}, dir).Save(id))

	if _, err := OpenDirectory(dir); err == nil || !strings.Contains(err.Error(), "has not received the state") {
		t.Errorf("got %v", err)
	}
}

package recovery

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/raft/bootstrap"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// A backup has neither the changes for watches nor the results for retries, and restores to the
// same state as a whole snapshot.
func TestBackupOmitsFormerValues(t *testing.T) {
	dir, _ := newMember(t)
	r := start(t, dir)
	commit := func(ops ...*statepb.Op) {
		propose(t, r, &statepb.Command{Op: &statepb.Command_Txn{Txn: &statepb.Txn{Then: ops}}})
	}
	commit(&statepb.Op{Key: "former-name", Value: []byte("former-deleted")})
	commit(&statepb.Op{Key: "former-name", Kind: statepb.Op_DELETE})
	commit(&statepb.Op{Key: "password", Value: []byte("former-replaced")})
	commit(&statepb.Op{Key: "password", Kind: statepb.Op_GET}, &statepb.Op{Key: "password", Value: []byte("current")})

	s, err := r.Snapshot(t.Context())
	must(t, err)
	var backup bytes.Buffer
	must(t, Write(t.Context(), &backup, s, time.Now(), "1.2.3"))
	whole := bytesOf(t, s)
	for _, text := range []string{"former-name", "former-deleted", "former-replaced"} {
		if inBackup, inSnapshot := bytes.Contains(backup.Bytes(), []byte(text)), bytes.Contains(whole, []byte(text)); inBackup || !inSnapshot {
			t.Errorf("%s: in the backup %v, in the snapshot %v", text, inBackup, inSnapshot)
		}
	}

	got, err := open(t, backup.Bytes()).State()
	must(t, err)
	if _, _, err := got.Changes("", s.Revision()-1, 1); !errors.As(err, new(*state.CompactedError)) {
		t.Errorf("the missing history is not reported: %v", err)
	}

	want, err := state.Restore(bytes.NewReader(whole))
	must(t, err)
	cluster := bootstrap.NewCluster("alpha", 1, time.Now()).Record.InitialState()
	must(t, errors.Join(got.StartCluster(cluster, 1<<40), want.StartCluster(cluster, 1<<40)))
	if !bytes.Equal(bytesOf(t, got.Snapshot()), bytesOf(t, want.Snapshot())) {
		t.Error("the restored states differ")
	}
}

func bytesOf(t *testing.T, s *state.Snapshot) []byte {
	t.Helper()
	var b bytes.Buffer
	_, err := s.WriteTo(&b)
	must(t, err)
	return b.Bytes()
}

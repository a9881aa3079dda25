//go:build unix

package secret

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/base/safefile"
)

// TestMountedKeys: key files as Kubernetes, Swarm and systemd mount them are accepted, those that
// others can read or may have written are not.
func TestMountedKeys(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root can change the owner of files")
	}
	const otherID = 12345
	groups := []int{os.Getegid()}
	for name, tc := range map[string]struct {
		mode     os.FileMode
		uid, gid int
		want     error
	}{
		"own":                    {mode: 0o600},
		"own, read-only":         {mode: 0o400},
		"Secret with fsGroup":    {mode: 0o440, gid: groups[0]},
		"own group":              {mode: 0o640, gid: groups[0]},
		"Swarm":                  {mode: 0o444},
		"another group":          {mode: 0o640, gid: otherID, want: ErrExposed},
		"root's, another group":  {mode: 0o440, gid: otherID},
		"the group may write":    {mode: 0o660, gid: groups[0], want: ErrExposed},
		"all may read":           {mode: 0o644, want: ErrExposed},
		"another user's":         {mode: 0o600, uid: otherID, want: safefile.ErrOtherUser},
		"another user's, public": {mode: 0o444, uid: otherID, want: safefile.ErrOtherUser},
	} {
		path := filepath.Join(t.TempDir(), "key")
		if err := errors.Join(os.WriteFile(path, []byte(clusterkey.New().Text()), 0o600), os.Chown(path, tc.uid, tc.gid), os.Chmod(path, tc.mode)); err != nil {
			t.Fatal(err)
		}
		if _, err := Load(path); !errors.Is(err, tc.want) {
			t.Errorf("%s: %v, want %v", name, err, tc.want)
		}
	}
}

// TestPipe: Load does not wait for a named pipe without a writer.
func TestPipe(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Load(path); !errors.Is(err, clusterkey.ErrMalformed) {
		t.Errorf("a key from a pipe without a writer: %v", err)
	}
	if IsKeyFile(path) {
		t.Error("it counts as a key file")
	}
}

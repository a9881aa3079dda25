package safefile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// aclForUser returns an ACL that lets the owner read and write, and one more user read if mask allows it.
func aclForUser(uid uint32, mask uint16) []byte {
	const noID = ^uint32(0)
	entries := []struct {
		Tag, Perm uint16
		ID        uint32
	}{{0x01, 6, noID}, {0x02, 4, uid}, {0x04, 0, noID}, {0x10, mask, noID}, {0x20, 0, noID}}

	acl, _ := binary.Append([]byte{2, 0, 0, 0}, binary.LittleEndian, entries)
	return acl
}

func setAttribute(t *testing.T, path, name string, value []byte) {
	t.Helper()
	err := unix.Setxattr(path, name, value, 0)
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skipf("the file system does not support %s", name)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// attribute returns nil if the file has no such attribute.
func attribute(path, name string) []byte {
	value := make([]byte, 1024)
	n, err := unix.Getxattr(path, name, value)
	if err != nil {
		return nil
	}
	return value[:n]
}

func oldFile(t *testing.T, perm fs.FileMode) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "secret")
	if err := errors.Join(os.WriteFile(path, []byte("old"), 0o600), os.Chmod(path, perm)); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestReplaceKeepsAttributes(t *testing.T) {
	for _, c := range []struct {
		name string
		perm fs.FileMode
		mask uint16
	}{
		{"same permissions", 0, 4},
		{"owner only", 0o600, 0},
		{"wider", 0o660, 6},
	} {
		t.Run(c.name, func(t *testing.T) {
			path := oldFile(t, 0o600)
			setAttribute(t, path, posixACL, aclForUser(1234, 4))
			setAttribute(t, path, "user.origin", []byte("vault"))
			setAttribute(t, path, "user.empty", nil)

			if err := Replace(path, []byte("new"), c.perm); err != nil {
				t.Fatal(err)
			}

			if got, want := attribute(path, posixACL), aclForUser(1234, c.mask); !bytes.Equal(got, want) {
				t.Errorf("the ACL is %x, want %x", got, want)
			}
			if string(attribute(path, "user.origin")) != "vault" || attribute(path, "user.empty") == nil {
				t.Error("an attribute is lost")
			}
		})
	}
}

func TestReplaceInheritsNoACL(t *testing.T) {
	path := oldFile(t, 0o640)
	setAttribute(t, filepath.Dir(path), "system.posix_acl_default", aclForUser(1234, 4))

	if err := Replace(path, []byte("new"), 0); err != nil {
		t.Fatal(err)
	}
	if acl := attribute(path, posixACL); acl != nil {
		t.Errorf("the file has gained the ACL %x", acl)
	}
}

func TestReplaceKeepsModeZero(t *testing.T) {
	path := oldFile(t, 0)
	if err := Replace(path, []byte("new"), 0); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode() != 0 {
		t.Errorf("got %v, %v", info, err)
	}
}

func TestReplaceWithoutPrivileges(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	const user, ownGroup, otherGroup = 4321, 4321, 4322

	for _, c := range []struct {
		name    string
		perm    fs.FileMode
		member  bool // of the file's group
		wantGID uint32
		wantErr string
	}{
		{name: "member of the group", perm: 0o640, member: true, wantGID: otherGroup},
		{name: "the group decides who reads", perm: 0o640, wantGID: otherGroup, wantErr: "cannot keep its group"},
		{name: "everyone reads", perm: 0o644, wantGID: ownGroup},
	} {
		t.Run(c.name, func(t *testing.T) {
			path := oldFile(t, c.perm)
			dir := filepath.Dir(path)
			if err := errors.Join(os.Chown(path, 0, otherGroup), os.Chmod(dir, 0o777), os.Chmod(filepath.Dir(dir), 0o755)); err != nil {
				t.Fatal(err)
			}

			result := make(chan error)
			go func() {
				runtime.LockOSThread() // the thread ends with the goroutine, and its identity with it
				var groups []int
				if c.member {
					groups = []int{otherGroup}
				}
				err := errors.Join(unix.Setgroups(groups), unix.Setfsgid(ownGroup), unix.Setfsuid(user))
				result <- errors.Join(err, Replace(path, []byte("new"), 0))
			}()

			err := <-result
			if (err == nil) != (c.wantErr == "") || err != nil && !strings.Contains(err.Error(), c.wantErr) {
				t.Errorf("got %v, want %q", err, c.wantErr)
			}
			if info, err := os.Stat(path); err != nil || info.Sys().(*syscall.Stat_t).Gid != c.wantGID {
				t.Errorf("got %+v, %v, want group %d", info, err, c.wantGID)
			}
		})
	}
}

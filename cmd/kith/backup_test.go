package main

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/kith-go/kith/internal/raft/recovery"
	"github.com/kith-go/kith/internal/testutil/long"
)

// TestBackupAndRestore makes a backup of an agent, and begins new clusters with the backup and with the agent's directory.
func TestBackupAndRestore(t *testing.T) {
	long.Test(t)
	t.Parallel()
	needSignals(t)
	dir := t.TempDir()
	state, file, restored := filepath.Join(dir, "state"), filepath.Join(dir, "backup"), filepath.Join(dir, "restored")
	agent := func(dir string) (p *program, api string) {
		p = launch(t, t.TempDir(), "agent", "--json", "--http", "127.0.0.1:0", "--standalone", "--name", "alpha", "--dir", dir)
		return p, p.ready(t).HTTP
	}
	stop := func(p *program) {
		p.signal(t, syscall.SIGTERM)
		p.wait(t)
	}
	p, api := agent(state)
	cli(t, "set", "motd", "hello", "--api", api).want(t, exitOK)
	cli(t, "backup", file, "--api", api).want(t, exitOK, "1 key at revision")
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the file: %v, %v", info, err)
	}
	if r := cli(t, "backup", "-", "--api", api).want(t, exitOK); !strings.HasPrefix(r.out, "kith backup ") {
		t.Errorf("standard output has %.20q", r.out)
	}
	cli(t, "backup", "--verify", file).want(t, exitOK, "cluster ID", "revision", "keys")
	if i := decode[recovery.Info](t, cli(t, "backup", "--verify", file, "--json").want(t, exitOK).out); i.Keys != 1 || i.Revision == 0 {
		t.Errorf("it has %+v", i)
	}
	cli(t, "recover", "--dir", state, "--yes").want(t, exitFailed, "in use")
	cli(t, "transfer-leader", "--api", api).want(t, exitPeerDown, "no other voter")
	cli(t, "transfer-leader", "bravo", "--api", api).want(t, exitFailed, "bravo is not a voter")
	stop(p)

	restore := []string{"restore", file, "--dir", restored, "--name", "alpha"}
	cli(t, restore...).want(t, exitUsage, "1 key at revision", "nothing was changed", "--yes")
	cli(t, append(restore, "--yes")...).want(t, exitOK, "alpha is the first member of the new cluster", restored)
	cli(t, append(restore, "--yes")...).want(t, exitFailed, "not empty")
	cli(t, "recover", "--dir", state).want(t, exitUsage, "the state of alpha", "1 key", "--yes")
	cli(t, "recover", "--dir", state, "--yes").want(t, exitOK, "alpha is the first member of the new cluster", "its former state is now "+state)
	for _, dir := range []string{restored, state} {
		p, api := agent(dir)
		if r := cli(t, "get", "motd", "--api", api).want(t, exitOK); r.out != "hello" {
			t.Errorf("the key is %q", r.out)
		}
		stop(p)
	}

	if err := os.Truncate(file, 200); err != nil {
		t.Fatal(err)
	}
	cli(t, "backup", "--verify", file).want(t, exitFailed, "truncated or damaged")
	cli(t, "restore", file, "--dir", filepath.Join(dir, "new"), "--name", "alpha", "--yes").want(t, exitFailed, "truncated or damaged")
	cli(t, "backup", file, "--api", "127.0.0.1:1").want(t, exitUnreachable)
	if info, err := os.Stat(file); err != nil || info.Size() != 200 {
		t.Errorf("a backup that failed replaced the file: %v", err)
	}
}

package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// pipe returns both ends of a pipe, which are closed at the end of the test.
func pipe(t *testing.T) (r, w *os.File) {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		r.Close()
		w.Close()
	})
	return r, w
}

func TestBackupThroughPipes(t *testing.T) {
	api, node := keyAgent(t)
	put(t, node, "motd", "hello")
	dir := t.TempDir()

	// As with "kith backup >(gzip)" and "kith backup --verify <(gunzip)".
	r, w := pipe(t)
	cli(t, "backup", fmt.Sprint("/dev/fd/", w.Fd()), "--api", api).want(t, exitOK)
	w.Close()
	cli(t, "backup", "--verify", fmt.Sprint("/dev/fd/", r.Fd())).want(t, exitOK, "cluster ID")

	backup := cli(t, "backup", "/dev/stdout", "--api", api).want(t, exitOK).out
	for i, path := range []string{"-", "/dev/stdin"} {
		restore := []string{"restore", path, "--dir", filepath.Join(dir, fmt.Sprint(i)), "--name", "alpha"}
		cliWith(t, backup, nil, "backup", "--verify", path).want(t, exitOK, "cluster ID")
		cliWith(t, backup, nil, restore...).want(t, exitUsage, "--yes")
		cliWith(t, backup[:len(backup)-1], nil, append(restore, "--yes")...).want(t, exitFailed, "standard input", "truncated")
		cliWith(t, backup, nil, append(restore, "--yes")...).want(t, exitOK, "standard input has 1 key", "first member")
	}
	cliWith(t, "", nil, "backup", "--verify", "-").want(t, exitFailed, "empty")

	// A terminal shows the progress, and is asked although standard input is the backup.
	r, w = pipe(t)
	fromPipe := func(cmd *exec.Cmd) { cmd.Stdin, cmd.SysProcAttr.Ctty = r, 2 }
	terminal := startAtTerminal(t, dir, api, fromPipe, "restore", "-", "--dir", "asked", "--name", "alpha")
	io.WriteString(w, backup[:100])
	terminal.shows("read 100 B")
	io.WriteString(w, backup[100:])
	w.Close()
	terminal.shows("Continue?")
	terminal.types("y\n")
	terminal.shows("first member of the new cluster")
}

package replica_test

import (
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/process"
)

// noticeTime is enough for an idle replica to notice the end of its terminal, and to stop.
const noticeTime = 3 * time.Second

// startAtTerminal starts an idle replica with a terminal of its own, and returns the window's end of it.
func startAtTerminal(t *testing.T, cmd *exec.Cmd) (p *process.Process, window *os.File) {
	t.Helper()
	window, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		need.Unmet(t, "this test needs a terminal: %v", err)
	}
	t.Cleanup(func() { window.Close() })

	number, err := unix.IoctlGetInt(int(window.Fd()), unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(int(window.Fd()), unix.TIOCSPTLCK, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	terminal, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer terminal.Close()

	cmd.Stdin, cmd.SysProcAttr = terminal, &syscall.SysProcAttr{Setsid: true, Setctty: true}
	p = process.Start(t, cmd)
	p.AwaitLine(t, "here")
	return p, window
}

func TestStopsWithTerminal(t *testing.T) {
	long.Test(t)
	t.Parallel()
	if signal.Ignored(syscall.SIGHUP) {
		t.Skip("the process would inherit that SIGHUP is ignored")
	}
	p, window := startAtTerminal(t, command(t, "idle", 1))

	if p.Signal(syscall.SIGHUP); p.EndsWithin(noticeTime) {
		t.Fatal("a reload has ended the process")
	}
	window.Close()
	wantExit(t, p, 0, "stopped")
	awaitLog(t, p, "the terminal has gone")
}

func TestOutlivesTerminalUnderNohup(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cmd := command(t, "idle", 1)
	cmd.Path, cmd.Args = "/bin/sh", []string{"sh", "-c", `trap "" HUP; exec "$0"`, cmd.Path}
	p, window := startAtTerminal(t, cmd)

	if window.Close(); p.EndsWithin(noticeTime) {
		t.Error("the process has ended with its terminal")
	}
}

package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// ptyProgram is a program with a terminal of its own.
type ptyProgram struct {
	*program
	t     *testing.T
	typed *os.File
	shown process.Output
	read  int // how much of shown the test has waited for
}

// startAtTerminal starts kith, changed by prepare, at a terminal.
func startAtTerminal(t *testing.T, dir, api string, prepare func(*exec.Cmd), args ...string) *ptyProgram {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Skipf("this machine has no terminals: %v", err)
	}
	t.Cleanup(func() { master.Close() })
	fd := int(master.Fd())
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	slave, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer slave.Close()
	s := &ptyProgram{t: t, typed: master}
	s.program = launchWith(t, dir, func(cmd *exec.Cmd) {
		cmd.Stdin, cmd.Stdout, cmd.Stderr = slave, slave, slave
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true, Pdeathsig: syscall.SIGKILL}
		cmd.Env = append(cmd.Env, "KITH_API="+api, "D="+dir, "PS1=$ ", "TERM=dumb")
		prepare(cmd)
	}, args...)
	read := make(chan struct{})
	go func() {
		defer close(read)
		io.Copy(&s.shown, master) // ends when no program has the terminal open
	}()
	t.Cleanup(func() {
		s.Signal(os.Kill)
		select {
		case <-read:
		case <-time.After(wait.Patience):
			t.Errorf("a program still has the terminal open; it shows: %s", &s.shown)
		}
		if t.Failed() {
			t.Logf("the terminal shows: %s", &s.shown)
		}
	})
	return s
}

// shows waits until the terminal shows the text, after the previous one.
func (s *ptyProgram) shows(text string) {
	s.t.Helper()
	wait.Until(s.t, fmt.Sprintf("the terminal shows %q", text), func() bool {
		i := strings.Index(s.shown.String()[s.read:], text)
		if i >= 0 {
			s.read += i + len(text)
		}
		return i >= 0
	})
}

func (s *ptyProgram) types(text string) {
	s.t.Helper()
	if _, err := s.typed.WriteString(text); err != nil {
		s.t.Fatal(err)
	}
}

const ctrlC, ctrlZ = "\x03", "\x1a"

// TestTerminal checks that jobs of kith lock and kith run use the terminal like any command.
func TestTerminal(t *testing.T) {
	long.Test(t)
	kithWith, api, dir := startAgentForLocks(t)
	t.Run("alone", func(t *testing.T) {
		// The start script gets the terminal when it reads from it, the command at once.
		const ask = `printf 'Password: ' > /dev/tty; read -r p < /dev/tty; echo "got $p"`
		s := startAtTerminal(t, dir, api, func(*exec.Cmd) {}, "run", "alone", "--start", ask, "sh", "-c",
			ask+`; trap 'stty size; exit 7' WINCH; echo ready; while :; do sleep 0.01; done`)
		for _, password := range []string{"secret", "other"} {
			s.shows("Password: ")
			s.types(ctrlZ) // ignored, since no shell could resume it
			s.types(password + "\n")
			s.shows("got " + password)
		}
		s.shows("ready")
		if err := unix.IoctlSetWinsize(int(s.typed.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 33, Col: 77}); err != nil {
			t.Fatal(err)
		}
		s.shows("33 77")
		if code := s.wait(t); code != 7 {
			t.Errorf("the code is %d", code)
		}
	})
	if _, err := os.Stat("/bin/bash"); err != nil {
		t.Skip("the rest needs bash")
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	s := startAtTerminal(t, dir, api, func(cmd *exec.Cmd) { cmd.Path, cmd.Args = "/bin/bash", []string{"bash", "--norc", "-i"} })
	if err := os.Symlink(self, filepath.Join(dir, "kith")); err != nil {
		t.Fatal(err)
	}
	s.shows("$ ")

	// A suspended command keeps the lock for longer than the TTL.
	s.types("./kith lock l --ttl 2s sh -c 'echo begun; read -r x < /dev/tty; echo got $x; exit 7'\n")
	s.shows("\nbegun")
	s.types(ctrlZ)
	s.shows("Stopped")
	for suspended := time.Now(); time.Since(suspended) < 2200*time.Millisecond; time.Sleep(100 * time.Millisecond) {
		kithWith("lock", "l", "--try").want(t, exitHeld)
	}
	s.types("bg\n")
	s.shows("&")
	wait.Until(t, "the command is stopped again when it reads", func() bool {
		s.types("jobs\n")
		time.Sleep(20 * time.Millisecond)
		return strings.Contains(s.shown.String()[s.read:], "Stopped")
	})
	s.read = len(s.shown.String())
	s.types("fg\n")
	s.shows("lock l ")
	s.types("it\n")
	s.shows("got it")
	s.types("echo code $?\n")
	s.shows("\ncode 7")

	// A job that is suspended while it waits does not start. An interrupt ends the shell's script, too. (The
	// job uses exec, because bash loses an interrupt that arrives while it starts a child.)
	ctx, release := context.WithCancel(t.Context())
	first := make(chan int)
	go func() {
		first <- run(ctx, []string{"lock", "l", "--api", api}, strings.NewReader(""), io.Discard, io.Discard, os.Getenv)
	}()
	awaitHolder := func(name string) {
		t.Helper()
		wait.Until(t, name+" holds", func() bool { return kithWith("owners", "l", "-json").out == `["`+name+`"]`+"\n" })
	}
	awaitHolder(hostName())
	s.types("bash -c './kith lock l --name second sh -c \"echo > begun; echo its turn; exec sleep 1000\"; echo went on'\n")
	wait.Until(t, "the second one waits", func() bool { return strings.Contains(kithWith("explain", "lock", "l").out, "waits") })
	s.types(ctrlZ)
	s.shows("Stopped")
	release()
	<-first
	awaitHolder("second")
	time.Sleep(50 * time.Millisecond) // enough for the job to start
	if _, err := os.Stat(filepath.Join(dir, "begun")); err == nil {
		t.Error("a suspended job runs")
	}
	s.types("fg\n")
	s.shows("\nits turn")
	s.types(ctrlC)
	wait.Until(t, "the lock is free", func() bool { return kithWith("lock", "l", "--try", "--ttl", "1m", "true").code == exitOK })
	s.types("echo and $?\n")
	s.shows("\nand 130")
	if strings.Contains(s.shown.String(), "\nwent on") {
		t.Error("the script continued after the interrupt")
	}

	// When the watchdog is killed, the command ends and the lock is released.
	s.types("./kith lock l --ttl 1m sh -c 'trap : HUP; echo $$ > pid; read -r x'\n")
	pid := pidIn(t, filepath.Join(dir, "pid"))
	syscall.Kill(parentOf(t, parentOf(t, pid)), syscall.SIGKILL)
	s.shows("Killed")
	wait.Until(t, "the lock is free and the command has ended", func() bool { return !alive(pid) && kithWith("owners", "l", "-json").out == "[]\n" })
	s.types("exit\n")
	s.wait(t)
}

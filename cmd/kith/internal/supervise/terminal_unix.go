//go:build unix

package supervise

import (
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
	"golang.org/x/term"
)

// terminal is the terminal at which kith was started. Only the process group in the foreground can
// use it, which at first is the watchdog's.
//
// A job gets the terminal at its start if the terminal is its standard input and output. Otherwise
// the job gets the terminal only when the system stops it for trying to use the terminal, because a
// pager after kith in a pipeline may need the terminal too. When the job ends, the watchdog's group
// gets the terminal back.
//
// nil means that there is no terminal; close, reclaim, attach and lendAgain then do nothing.
type terminal struct {
	fd       int
	watchdog int         // process group of the watchdog
	last     int         // process group of the job that got the terminal last
	settings *term.State // at the start
}

// openTerminal returns nil if there is no terminal.
func openTerminal(watchdogGroup int) *terminal {
	fd, err := syscall.Open("/dev/tty", syscall.O_RDWR|syscall.O_CLOEXEC|syscall.O_NOCTTY, 0)
	if err != nil {
		return nil
	}

	settings, _ := term.GetState(fd)
	return &terminal{fd: fd, watchdog: watchdogGroup, settings: settings}
}

func (t *terminal) close() {
	if t != nil {
		syscall.Close(t.fd)
	}
}

// foreground returns the process group in the foreground, 0 if the terminal is gone.
func (t *terminal) foreground() int {
	group, err := unix.IoctlGetInt(t.fd, unix.TIOCGPGRP)
	if err != nil {
		return 0
	}
	return group
}

// give puts a process group into the foreground.
func (t *terminal) give(group int) error {
	signal.Ignore(syscall.SIGTTOU) // it would stop a process that does this from the background
	return unix.IoctlSetPointerInt(t.fd, unix.TIOCSPGRP, group)
}

// reclaim gives the terminal back to the watchdog's group if the group that had it has ended. With
// reset, the terminal also gets its old settings back.
func (t *terminal) reclaim(reset bool) {
	if t == nil {
		return
	}

	if group := t.foreground(); group > 0 && !GroupAlive(group) {
		t.give(t.watchdog)
	}

	if reset && t.settings != nil {
		signal.Ignore(syscall.SIGTTOU)
		term.Restore(t.fd, t.settings)
	}
}

// attach makes cmd start in the foreground if the terminal is its standard input and output. Some
// programs check that only when they start.
func (t *terminal) attach(cmd *exec.Cmd) {
	if t == nil {
		return
	}

	in, _ := cmd.Stdin.(*os.File)
	out, _ := cmd.Stdout.(*os.File)
	if isTerminal(in) && isTerminal(out) && t.foreground() == t.watchdog {
		cmd.SysProcAttr.Foreground, cmd.SysProcAttr.Ctty = true, t.fd
	}
}

func isTerminal(f *os.File) bool { return f != nil && term.IsTerminal(int(f.Fd())) }

// lend gives the terminal to one of the jobs, unless the shell or another command has it.
func (t *terminal) lend(group int, jobs []int) bool {
	now := t.foreground()
	if now <= 0 {
		return false
	}

	taken := now != t.watchdog && !slices.Contains(jobs, now) && GroupAlive(now)
	if taken || t.give(group) != nil {
		return false
	}

	t.last = group
	return true
}

// lendAgain gives the terminal to the job that had it last, if the watchdog is in the foreground.
func (t *terminal) lendAgain(jobs []int) {
	if t != nil && t.foreground() == t.watchdog && slices.Contains(jobs, t.last) {
		t.give(t.last)
	}
}

// jobStopped handles a job that a signal has stopped. A job that needs the terminal gets it.
// Otherwise the watchdog stops, too, with the other commands of its pipeline.
func (s *Supervisor) jobStopped(e jobEvent) {
	switch {
	case s.terminal == nil || e.stopped == syscall.SIGSTOP: // the sender will continue it
	case e.stopped != syscall.SIGTSTP && s.terminal.lend(e.group, s.alive()):
		syscall.Kill(-e.group, syscall.SIGCONT)
	case !s.suspended:
		s.suspended = true
		syscall.Kill(-s.terminal.watchdog, e.stopped)
	}
}

// takeTerminal takes the terminal back from a job that has ended. If Ctrl-C has ended the job, the
// other commands of the watchdog's pipeline are interrupted, too.
func (s *Supervisor) takeTerminal(e jobEvent) {
	if s.terminal == nil || s.terminal.foreground() != e.group {
		return
	}

	s.terminal.give(s.terminal.watchdog)
	if e.interrupted {
		syscall.Kill(-s.terminal.watchdog, syscall.SIGINT)
	}
}

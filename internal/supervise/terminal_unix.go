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

// terminal is the terminal that kith was started at. Only one process group at a time can use it, the one in the
// foreground. At first that is the watchdog's. A job gets the terminal when it starts if that is its standard input
// and output, else when the system stops it because it has tried to use it: a pager behind kith in a pipeline may
// need it, too. When the job ends, the watchdog's group gets it back. Methods of a nil terminal do nothing.
type terminal struct {
	fd       int
	kith     int         // process group of the watchdog
	last     int         // process group of the job that got the terminal last
	settings *term.State // at the start
}

// openTerminal returns nil if there is none.
func openTerminal(kith int) *terminal {
	fd, err := syscall.Open("/dev/tty", syscall.O_RDWR|syscall.O_CLOEXEC|syscall.O_NOCTTY, 0)
	if err != nil {
		return nil
	}
	settings, _ := term.GetState(fd)
	return &terminal{fd: fd, kith: kith, settings: settings}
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
// reset it also gets its old settings back.
func (t *terminal) reclaim(reset bool) {
	if t == nil {
		return
	}
	if group := t.foreground(); group > 0 && !GroupAlive(group) {
		t.give(t.kith)
	}
	if reset && t.settings != nil {
		signal.Ignore(syscall.SIGTTOU)
		term.Restore(t.fd, t.settings)
	}
}

// attach makes cmd start in the foreground if the terminal is its standard input and output: some
// programs check that only when they start.
func (t *terminal) attach(cmd *exec.Cmd) {
	in, isFile := cmd.Stdin.(*os.File)
	if t != nil && isFile && term.IsTerminal(int(in.Fd())) && isTerminal(cmd.Stdout) && t.foreground() == t.kith {
		cmd.SysProcAttr.Foreground, cmd.SysProcAttr.Ctty = true, t.fd
	}
}

// lend gives the terminal to a job, unless the shell or another command has it.
func (t *terminal) lend(group int, jobs []int) bool {
	now := t.foreground()
	if now <= 0 || now != t.kith && !slices.Contains(jobs, now) && GroupAlive(now) || t.give(group) != nil {
		return false
	}
	t.last = group
	return true
}

// jobStopped deals with a job that a signal has stopped. If it needs the terminal, it gets that.
// Otherwise the watchdog stops, too, with all that the shell has started beside it.
func (s *Supervisor) jobStopped(e jobEvent) {
	switch {
	case s.terminal == nil || e.stopped == syscall.SIGSTOP: // by someone who will continue it
	case e.stopped != syscall.SIGTSTP && s.terminal.lend(e.group, s.alive()):
		syscall.Kill(-e.group, syscall.SIGCONT)
	case !s.suspended:
		s.suspended = true
		syscall.Kill(-s.terminal.kith, e.stopped)
	}
}

// takeTerminal takes the terminal back from a job that has ended. If that was interrupted there, so
// is what the shell has started beside kith.
func (s *Supervisor) takeTerminal(e jobEvent) {
	if s.terminal == nil || s.terminal.foreground() != e.group {
		return
	}
	s.terminal.give(s.terminal.kith)
	if e.interrupted {
		syscall.Kill(-s.terminal.kith, syscall.SIGINT)
	}
}

// obey does what the watchdog has asked for.
func (s *Supervisor) obey(o order) {
	switch {
	case o == suspendJobs:
		s.suspended = true
		for _, group := range s.alive() {
			syscall.Kill(-group, syscall.SIGTSTP)
		}
		return
	case o == resumeJobs && s.suspended:
		s.suspended = false
		groups := s.alive()
		if t := s.terminal; t != nil && t.foreground() == t.kith && slices.Contains(groups, t.last) {
			t.give(t.last)
		}
		for _, group := range groups {
			syscall.Kill(-group, syscall.SIGCONT)
		}
		s.startNext()
	}
	s.report()
}

// isTerminal reports whether w is a terminal.
func isTerminal(w any) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

//go:build unix

package supervise

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/kith-go/kith/internal/base/boottime"
)

// HasWatchdog reports whether this system supports a [Watchdog].
const HasWatchdog = true

const (
	// watchInterval is how often the watchdog checks the deadline.
	watchInterval = 100 * time.Millisecond
	// maxSilence is how many requests for a report in a row a holder may leave unanswered.
	maxSilence = 4
)

// watcher is a watchdog whose holder runs.
type watcher struct {
	Watchdog

	holder      *exec.Cmd
	conn        io.Writer     // to the holder
	reports     <-chan report // closed when the holder has ended
	clock       func() time.Duration
	signals     chan os.Signal
	continued   chan os.Signal // SIGCONT
	interrupted bool           // SIGINT was received

	last     report
	deadline time.Duration // of the last report, by clock
	silence  int           // checks since the holder was asked for a report
}

// Run runs the command line of this process in a holder, and blocks until the holder and its jobs
// have ended. It returns the exit code for this process, and an error if the holder could not be
// started or was killed while it held a session. If Ctrl-C has ended the holder, Run ends this
// process by SIGINT, too. It keeps catching signals afterwards, so the program must then end.
func (d Watchdog) Run() (int, error) {
	program, err := ownProgram()
	if err != nil {
		return exitFailed, err
	}

	w, err := d.startHolder(&exec.Cmd{
		Path:   program,
		Args:   append([]string{"kith", HolderArg}, os.Args[1:]...),
		Stdin:  os.Stdin,
		Stdout: os.Stdout,
		Stderr: os.Stderr,

		// Signals to the shell's job are for the watchdog only.
		SysProcAttr: &syscall.SysProcAttr{Setpgid: true},
	})
	if err != nil {
		return exitFailed, err
	}

	tty := openTerminal(syscall.Getpgrp())
	defer tty.close()

	code, err := w.run()
	tty.reclaim(code == d.LostCode)
	if tty != nil && code == exitSignalBase+int(syscall.SIGINT) && w.interrupted {
		dieInterrupted()
	}
	return code, err
}

// startHolder starts cmd as a holder.
func (d Watchdog) startHolder(cmd *exec.Cmd) (*watcher, error) {
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		return nil, err
	}
	syscall.CloseOnExec(fds[0])
	conn := os.NewFile(uintptr(fds[0]), "holder")

	// The holder inherits its end of the socket pair under the same descriptor number. ExtraFiles
	// would replace the descriptor 3, which the caller of kith may have opened for the jobs.
	defer syscall.Close(fds[1])
	cmd.Env = append(cmd.Environ(), socketVariable+"="+strconv.Itoa(fds[1]))

	reports := make(chan report)
	w := &watcher{
		Watchdog:  d,
		holder:    cmd,
		conn:      conn,
		reports:   reports,
		clock:     boottime.Clock(),
		signals:   make(chan os.Signal, 16),
		continued: make(chan os.Signal, 1),
	}
	signal.Notify(w.signals, forwardedSignals()...)
	signal.Notify(w.signals, syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU)
	signal.Notify(w.continued, syscall.SIGCONT)

	if err := cmd.Start(); err != nil {
		conn.Close()
		return nil, err
	}

	go func() { // until the holder ends
		defer close(reports)
		defer conn.Close()

		receiveReports(conn, reports)
		cmd.Wait()
	}()
	return w, nil
}

// receiveReports passes on the reports of a holder until it closes the connection.
func receiveReports(conn io.Reader, reports chan<- report) {
	decoder := json.NewDecoder(conn)
	for {
		var r report
		if decoder.Decode(&r) != nil {
			return
		}
		reports <- r
	}
}

// run watches the holder until it has ended, and returns the exit code.
func (w *watcher) run() (int, error) {
	tick := time.NewTicker(watchInterval)
	defer tick.Stop()

	for {
		select {
		case r, ok := <-w.reports:
			if !ok {
				return w.ended()
			}
			w.last, w.deadline, w.silence = r, w.clock()+r.Left, 0
		case s := <-w.signals:
			if stops(s) {
				w.suspend(s)
			} else {
				w.forward(s)
			}
		case <-w.continued: // only this process had been stopped
		case <-tick.C:
			w.check()
		}
	}
}

// check asks the holder for a report when the deadline of its session is near, and kills the holder
// if no report arrives.
func (w *watcher) check() {
	if w.last.Client == "" || w.clock() < w.deadline-w.last.Grace/2 {
		return
	}

	w.silence++
	if w.silence > maxSilence {
		w.holder.Process.Kill()
		return
	}

	w.holder.Process.Signal(syscall.SIGCONT) // it may have been stopped
	w.send(sendReport)
}

// send sends an order to the holder. It ignores errors, which mean that the holder has ended.
func (w *watcher) send(o order) { w.conn.Write([]byte{byte(o)}) }

// ended cleans up after a holder that has ended, and returns the exit code.
func (w *watcher) ended() (int, error) {
	for len(w.signals) > 0 {
		w.forward(<-w.signals)
	}

	r := w.last
	if r.Client == "" && len(r.Groups) == 0 {
		return exitStatus(w.holder.ProcessState), nil
	}

	began := w.clock()
	groups := func() []int {
		r.Groups = slices.DeleteFunc(r.Groups, func(group int) bool { return !GroupAlive(group) })
		return r.Groups
	}
	t := termination{
		alive:       groups,
		descendants: descendants{table: newProcessTable(ownSession), marks: r.Marks},
		clock:       w.clock,
		killAt:      func() time.Duration { return killTime(began, w.deadline, r.Grace) },
		wait:        func() { time.Sleep(endPoll) },
		hangUp:      true,
	}
	ended := t.run()
	if !ended {
		w.Note(someLeft)
	}

	if r.Client == "" { // the groups belonged to a Runner
		return exitStatus(w.holder.ProcessState), nil
	}

	if r.Stop != "" {
		runStopScript(r.Stop, r.Env, os.Stdout, os.Stderr)
	}
	if ended {
		w.CloseSession(Session{ID: r.Client, API: r.API, Token: r.Token, TokenFile: r.TokenFile, CAFile: r.CAFile})
	}
	return w.LostCode, errHolderKilled
}

var errHolderKilled = errors.New(
	"the kith process that held the session was killed; its commands were ended")

func (w *watcher) forward(s os.Signal) {
	w.interrupted = w.interrupted || s == syscall.SIGINT
	w.holder.Process.Signal(s) // an error means that it has ended
}

// stops reports whether a signal stops a process that does not catch it.
func stops(s os.Signal) bool {
	return s == syscall.SIGTSTP || s == syscall.SIGTTIN || s == syscall.SIGTTOU
}

// suspend stops the jobs and this process, as s would if it were not caught. It returns when the
// shell continues the process.
func (w *watcher) suspend(s os.Signal) {
	if resumable() {
		w.send(suspendJobs)
		for len(w.continued) > 0 {
			<-w.continued
		}

		syscall.Kill(os.Getpid(), syscall.SIGSTOP)
		<-w.continued
	} else if s != syscall.SIGTSTP {
		w.forward(syscall.SIGHUP) // a job waits for a terminal that it can never have
	}

	// Stop signals that arrived before the end of this stop are part of it.
	for range len(w.signals) {
		if s := <-w.signals; !stops(s) {
			w.forward(s)
		}
	}

	w.send(resumeJobs)
}

// resumable reports whether a shell has given this process a process group, and so can continue
// it. The kernel checks the same before it lets these signals stop a process.
func resumable() bool {
	session, err := unix.Getsid(0)
	if err != nil || session == syscall.Getpgrp() {
		return false
	}

	parentSession, err := unix.Getsid(os.Getppid())
	return err == nil && parentSession == session
}

// dieInterrupted ends the process by SIGINT. If an interrupted command exits by itself instead, a
// shell continues its script. Process 1 survives the signal, and returns.
func dieInterrupted() {
	signal.Reset(syscall.SIGINT)
	syscall.Kill(os.Getpid(), syscall.SIGINT)
	time.Sleep(100 * time.Millisecond)
}

// ownProgram returns a path of the program that this process runs, also after an upgrade has
// replaced the file.
func ownProgram() (string, error) {
	if runtime.GOOS == "linux" {
		const self = "/proc/self/exe"
		if _, err := os.Stat(self); err == nil {
			return self, nil
		}
	}
	return os.Executable()
}

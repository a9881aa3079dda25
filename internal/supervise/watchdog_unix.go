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
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/kith-go/kith/internal/node/boottime"
)

const (
	// holderFD is the holder's end of a socket to its watchdog.
	holderFD = 3
	// watchInterval is how often the watchdog checks the deadline, and maxSilence how many checks
	// in a row a holder may leave without a report.
	watchInterval = 100 * time.Millisecond
	maxSilence    = 4
)

// ConnectWatchdog makes this process a holder. It is called once, before anything else.
func ConnectWatchdog() *Holder {
	syscall.CloseOnExec(holderFD)
	signal.Ignore(syscall.SIGTTOU) // to write to the terminal, and to lend it, from the background
	orders := make(chan order, 16)
	group, _ := syscall.Getpgid(os.Getppid())
	conn := os.NewFile(holderFD, "watchdog")
	go func() { // for as long as the process lives
		for next := make([]byte, 1); ; {
			if _, err := conn.Read(next); err != nil { // the watchdog has ended
				syscall.Kill(os.Getpid(), syscall.SIGTERM)
				return
			}
			select {
			case orders <- order(next[0]):
			default: // no supervisor runs that would receive them
			}
		}
	}()
	return &Holder{conn: conn, orders: orders, group: group}
}

// watchdog is the process that the user has started, see watchdog.go.
type watchdog struct {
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

// HasWatchdog reports whether this system supports a watchdog.
const HasWatchdog = true

// Run runs this command line in a holder and returns what to end with.
func (d Watchdog) Run() (int, error) {
	program, err := ownProgram()
	if err != nil {
		return exitFailed, err
	}
	cmd := &exec.Cmd{
		Path: program, Args: append([]string{"kith", HolderArg}, os.Args[1:]...),
		Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr,
		SysProcAttr: &syscall.SysProcAttr{Setpgid: true}, // signals to the shell's job are for the watchdog
	}
	w, err := d.startHolder(cmd)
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
func (d Watchdog) startHolder(cmd *exec.Cmd) (*watchdog, error) {
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		return nil, err
	}
	syscall.CloseOnExec(fds[0])
	syscall.CloseOnExec(fds[1])
	conn, holders := os.NewFile(uintptr(fds[0]), "holder"), os.NewFile(uintptr(fds[1]), "watchdog")
	cmd.ExtraFiles = []*os.File{holders}
	reports := make(chan report)
	w := &watchdog{
		Watchdog: d, holder: cmd, conn: conn, reports: reports, clock: boottime.Clock(),
		signals: make(chan os.Signal, 16), continued: make(chan os.Signal, 1),
	}
	signal.Notify(w.signals, append(forwardedSignals(), syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU)...)
	signal.Notify(w.continued, syscall.SIGCONT)
	err = cmd.Start()
	holders.Close()
	if err != nil {
		conn.Close()
		return nil, err
	}
	go func() { // until the holder ends
		defer close(reports)
		defer conn.Close()
		dec := json.NewDecoder(conn)
		for {
			var r report
			if dec.Decode(&r) != nil {
				break
			}
			reports <- r
		}
		cmd.Wait()
	}()
	return w, nil
}

// run watches the holder until it has ended, and returns the exit code.
func (w *watchdog) run() (int, error) {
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

// check asks the holder for a report when the deadline of its session is near, and kills it if none comes.
func (w *watchdog) check() {
	if w.last.Client == "" || w.clock() < w.deadline-w.last.Grace/2 {
		return
	}
	if w.silence++; w.silence > maxSilence {
		w.holder.Process.Kill()
		return
	}
	w.holder.Process.Signal(syscall.SIGCONT) // perhaps it was stopped
	w.send(sendReport)
}

// send sends an order to the holder. An error means that it has ended.
func (w *watchdog) send(o order) { w.conn.Write([]byte{byte(o)}) }

// ended returns what to end with once the holder has ended, after doing what it has left undone.
func (w *watchdog) ended() (int, error) {
	for len(w.signals) > 0 {
		w.forward(<-w.signals)
	}
	if w.last.Client == "" && len(w.last.Groups) == 0 {
		return exitStatus(w.holder.ProcessState), nil
	}
	r := w.last
	began := w.clock()
	ended := endGroups(func() []int { return r.Groups }, w.clock,
		func() time.Duration { return killTime(began, w.deadline, r.Grace) }, func() { time.Sleep(endPoll) })
	if !ended {
		w.Note(someLeft)
	}
	if r.Client == "" { // kith serve
		return exitStatus(w.holder.ProcessState), nil
	}
	if r.Stop != "" {
		runStopScript(r.Stop, r.Env, os.Stdout, os.Stderr)
	}
	if ended {
		w.CloseSession(Session{ID: r.Client, API: r.API, Token: r.Token})
	}
	return w.LostCode, errors.New("the kith process that held the session was killed; its commands were ended")
}

func (w *watchdog) forward(s os.Signal) {
	w.interrupted = w.interrupted || s == syscall.SIGINT
	w.holder.Process.Signal(s) // an error means that it has ended
}

// stops reports whether a signal stops a process that does not catch it.
func stops(s os.Signal) bool {
	return s == syscall.SIGTSTP || s == syscall.SIGTTIN || s == syscall.SIGTTOU
}

// suspend stops the jobs and this process, as s would if it were not caught, and returns when the shell continues it.
func (w *watchdog) suspend(s os.Signal) {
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
	for range len(w.signals) { // a stop signal that came before the end of this stop is part of it
		if s := <-w.signals; !stops(s) {
			w.forward(s)
		}
	}
	w.send(resumeJobs)
}

// resumable reports whether a shell can continue this process, which it has given a process group.
// The kernel asks the same before these signals stop a process.
func resumable() bool {
	session, err := unix.Getsid(0)
	if err != nil || session == syscall.Getpgrp() {
		return false
	}
	parents, err := unix.Getsid(os.Getppid())
	return err == nil && parents == session
}

// dieInterrupted ends the process by SIGINT: after a command that was interrupted but ended by
// itself, a shell would continue its script. Process 1 survives, and returns.
func dieInterrupted() {
	signal.Reset(syscall.SIGINT)
	syscall.Kill(os.Getpid(), syscall.SIGINT)
	time.Sleep(100 * time.Millisecond)
}

// ownProgram returns a path of the program that this process runs, also after an upgrade has replaced the file.
func ownProgram() (string, error) {
	if runtime.GOOS == "linux" {
		const self = "/proc/self/exe"
		if _, err := os.Stat(self); err == nil {
			return self, nil
		}
	}
	return os.Executable()
}

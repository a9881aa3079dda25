package supervise

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"syscall"
	"time"

	"github.com/kith-go/kith/internal/node/boottime"
)

const (
	// endTimeout is how long jobs have between SIGTERM and SIGKILL while the session is in no danger.
	endTimeout = 10 * time.Second
	// KillTimeout is how long the system may take to remove what was killed.
	KillTimeout = 2 * time.Second
	// endPoll is how often it is checked whether all jobs have ended.
	endPoll = 10 * time.Millisecond
	// sweepInterval is how often process groups whose first process has ended are checked: the
	// system may use the number of a group that is gone again.
	sweepInterval = time.Second
)

const someLeft = "kith: some processes cannot be killed and may still be running"

// Position is the position of a member in its group.
type Position struct {
	Rank        int
	Leader      string
	LeaderToken uint64
}

// Session is the session under which jobs run.
type Session struct {
	ID, API, Token string
	Left           func() time.Duration
	Grace          time.Duration
}

// Supervisor runs jobs while a lock or a position in a group is held, and ends them before anyone
// else can hold it. It is used once, by one goroutine.
type Supervisor struct {
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Note           func(format string, args ...any)
	Holder         *Holder

	Session Session
	Held    context.Context // ends when the lock or the position can no longer be relied on
	Start   string          // start script: the first job, run again whenever the position changes
	Command *Job            // started after the first start script; nil for none
	Stop    string          // stop script, run when all jobs have ended
	Env     func(Position) []string
	// Moves delivers the positions of a member; jobs run while Within returns true.
	Moves    <-chan Position
	Within   func(Position) bool
	Position Position

	clock    func() time.Duration
	terminal *terminal // nil for none
	signals  chan os.Signal
	control  <-chan order // from the watchdog
	lost     <-chan struct{}
	events   chan jobEvent
	done     chan struct{} // closed when events are no longer received
	groups   map[int]bool  // process groups of the jobs; false once the first process has ended

	next      *Job // to be started when the jobs are not suspended
	suspended bool
	starting  bool // the start script runs
	again     bool // and is to run once more
	running   bool // the command runs
	leaving   bool // a signal has asked kith to end
	ending    bool // no job is started any more
	outcome   Outcome
}

// Outcome is why a supervisor has ended its jobs. The zero value means a change of the position.
type Outcome struct {
	Done     bool // a job has ended or failed, with this code and error
	Code     int
	Err      error
	Lost     error // why the lock or the position was lost
	Signaled bool  // a signal has asked kith to end
	Begun    bool  // the command was started
}

// Run runs the jobs until the command ends, a script fails, the lock or position is lost or a signal
// asks it to end. It returns when all jobs have ended and the stop script has run.
func (s *Supervisor) Run(ctx context.Context) Outcome {
	s.signals = make(chan os.Signal, 16)
	signal.Notify(s.signals, forwardedSignals()...)
	defer signal.Stop(s.signals)
	if ctx.Err() != nil || s.Held.Err() != nil {
		return Outcome{Signaled: ctx.Err() != nil, Lost: context.Cause(s.Held)}
	}
	defer context.AfterFunc(ctx, func() {
		if context.Cause(ctx) == context.Canceled { // and not by a signal, which arrives itself
			s.signals <- syscall.SIGTERM
		}
	})()
	s.clock, s.lost, s.groups = boottime.Clock(), s.Held.Done(), make(map[int]bool)
	s.events, s.done = make(chan jobEvent), make(chan struct{})
	defer close(s.done)
	if link := s.Holder; link != nil {
		s.control, s.terminal = link.orders, openTerminal(link.group)
		defer s.terminal.close()
		for len(s.control) > 0 {
			s.obey(<-s.control)
		}
		defer link.report(report{})
	}
	s.report()
	switch {
	case s.Start != "":
		s.runStart()
	case s.Command != nil:
		s.launch(*s.Command)
	}
	for !s.ending {
		s.wait(sweepInterval)
	}
	s.end()
	return s.outcome
}

// wait handles one event, if one arrives within the interval.
func (s *Supervisor) wait(interval time.Duration) {
	timer := time.NewTimer(interval)
	defer timer.Stop()
	select {
	case e := <-s.events:
		s.jobChanged(e)
	case <-s.lost:
		s.lost = nil
		s.finish(Outcome{Lost: context.Cause(s.Held)})
	case sig := <-s.signals:
		s.forward(sig)
	case s.Position = <-s.Moves:
		s.moved()
	case o := <-s.control:
		s.obey(o)
	case <-timer.C:
	}
}

// finish begins the end. The first reason is the outcome.
func (s *Supervisor) finish(o Outcome) {
	if !s.outcome.Done && s.outcome.Lost == nil {
		o.Signaled, o.Begun = s.outcome.Signaled, s.outcome.Begun
		s.outcome = o
	}
	s.ending = true
}

func (s *Supervisor) runStart() {
	s.again = false
	s.launch(Job{ID: StartJob, Line: s.Start})
}

// launch starts a job, as soon as the jobs are not suspended.
func (s *Supervisor) launch(j Job) {
	s.next = &j
	s.startNext()
}

func (s *Supervisor) startNext() {
	if s.next == nil || s.suspended || s.ending {
		return
	}
	j := *s.next
	s.next = nil
	j.Env = s.Env(s.Position)
	if j.ID == StartJob {
		s.starting = true
	} else {
		s.running, s.outcome.Begun = true, true
	}
	group, err := s.spawn(j)
	if err != nil {
		s.jobEnded(jobEvent{job: j.ID, code: StartFailed(err), err: err})
		return
	}
	s.groups[group] = true
	s.report()
}

// spawn starts the process of a job, whose events follow.
func (s *Supervisor) spawn(j Job) (group int, err error) {
	cmd := j.command()
	if f, ok := s.Stdin.(*os.File); ok && j.Stdin {
		cmd.Stdin = f
	}
	cmd.Stdout, cmd.Stderr = s.Stdout, s.Stderr
	cmd.WaitDelay = KillTimeout // where these are no files and another process keeps them open
	OwnGroup(cmd, true)
	s.terminal.attach(cmd)
	started := make(chan error)
	go func() { // until the process has ended
		runtime.LockOSThread() // on Linux the process dies with this thread
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		started <- err
		if err != nil {
			return
		}
		awaitExit(cmd, func(e jobEvent) {
			e.job, e.group = j.ID, cmd.Process.Pid
			select {
			case s.events <- e:
			case <-s.done:
			}
		})
	}()
	if err := <-started; err != nil {
		return 0, err
	}
	return cmd.Process.Pid, nil
}

// jobChanged deals with a process that has stopped or ended. What it has started may go on in its group.
func (s *Supervisor) jobChanged(e jobEvent) {
	if e.stopped != 0 {
		s.jobStopped(e)
		return
	}
	s.takeTerminal(e)
	s.groups[e.group] = false
	s.report()
	s.jobEnded(e)
}

func (s *Supervisor) jobEnded(e jobEvent) {
	if s.ending {
		return
	}
	if e.job == CommandJob {
		s.running = false
		if e.err != nil {
			e.err = fmt.Errorf("the command %q cannot be run: %w", s.Command, e.err)
		}
		s.finish(Outcome{Done: true, Code: e.code, Err: e.err})
		return
	}
	s.starting = false
	switch {
	case s.leaving: // the command decides
	case e.err != nil:
		s.finish(Outcome{Done: true, Code: e.code, Err: fmt.Errorf("the start script %q cannot be run: %w", s.Start, e.err)})
	case e.code != 0:
		s.finish(Outcome{Done: true, Code: e.code, Err: fmt.Errorf("the start script %q failed with code %d", s.Start, e.code)})
	case s.again:
		s.runStart()
	case s.Command != nil && !s.outcome.Begun:
		s.launch(*s.Command)
	}
}

// moved deals with a change of the position.
func (s *Supervisor) moved() {
	switch {
	case s.ending || s.leaving:
	case !s.Within(s.Position):
		s.ending = true
	case s.starting:
		s.again = true
	case s.Start != "":
		s.runStart()
	}
}

// forward forwards a signal to the jobs. If it asks kith to end, the command decides how long that
// takes; without one the jobs are ended.
func (s *Supervisor) forward(sig os.Signal) {
	if sig, ok := sig.(syscall.Signal); ok {
		for _, group := range s.alive() {
			SignalGroup(group, sig)
		}
	}
	if endsKith(sig) {
		s.leaving, s.again, s.outcome.Signaled = true, false, true
		s.ending = s.ending || !s.running
	}
}

// alive returns the process groups that may have processes.
func (s *Supervisor) alive() []int {
	maps.DeleteFunc(s.groups, func(group int, first bool) bool { return !first && !GroupAlive(group) })
	return slices.Collect(maps.Keys(s.groups))
}

// report sends the running process groups to the watchdog.
func (s *Supervisor) report() {
	if s.Holder != nil {
		s.Holder.report(report{
			Groups: s.alive(), Left: s.Session.Left(), Grace: s.Session.Grace, Stop: s.Stop, Env: s.Env(s.Position),
			API: s.Session.API, Token: s.Session.Token, Client: s.Session.ID,
		})
	}
}

// end ends all jobs and runs the stop script.
func (s *Supervisor) end() {
	began, wait := s.clock(), func() { s.wait(endPoll) }
	ended := endGroups(s.alive, s.clock, func() time.Duration {
		return killTime(began, s.clock()+s.Session.Left(), s.Session.Grace)
	}, wait)
	if !ended {
		s.Note(someLeft)
	}
	if s.Stop == "" {
		return
	}
	s.report()
	exited := make(chan int, 1)
	go func() { exited <- runStopScript(s.Stop, s.Env(s.Position), s.Stdout, s.Stderr) }()
	for len(exited) == 0 {
		wait()
	}
	if code := <-exited; code != 0 {
		s.Note("kith: the stop script %q failed with code %d", s.Stop, code)
		s.finish(Outcome{Done: true})
		if s.outcome.Code == 0 {
			s.outcome.Code = code
		}
	}
}

// killTime is when jobs that were asked to end at the time began are killed: in time for what the
// stop script has to do before the cluster ends the session.
func killTime(began, deadline, grace time.Duration) time.Duration {
	return min(began+endTimeout, deadline+grace/2)
}

// endGroups asks process groups to end, and kills them at the time that killAt returns. It reports
// whether all have ended. wait is called between checks.
func endGroups(alive func() []int, clock, killAt func() time.Duration, wait func()) bool {
	send := func(sig syscall.Signal) {
		for _, group := range alive() {
			SignalGroup(group, sig)
		}
	}
	began, hungUp, killed := clock(), false, time.Duration(0)
	send(syscall.SIGTERM)
	for len(alive()) > 0 {
		switch now, end := clock(), killAt(); {
		case killed != 0:
			if now > killed+KillTimeout {
				return false
			}
		case now >= end:
			send(syscall.SIGKILL)
			killed = now
		case !hungUp && now >= end-(end-began)/4: // interactive shells ignore SIGTERM
			send(syscall.SIGHUP)
			hungUp = true
		}
		wait()
	}
	return true
}

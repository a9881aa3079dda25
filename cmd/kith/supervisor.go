package main

import (
	"context"
	"fmt"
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
	// killTimeout is how long the system may take to remove what was killed.
	killTimeout = 2 * time.Second
	// endPoll is how often it is checked whether all jobs have ended.
	endPoll = 10 * time.Millisecond
	// sweepInterval is how often process groups whose first process has ended are checked: the
	// system may use the number of a group that is gone again.
	sweepInterval = time.Second
)

const someLeft = "kith: some processes cannot be killed and may still be running"

// position is the position of a member in its group.
type position struct {
	rank        int
	leader      string
	leaderToken uint64
}

// supervisor runs jobs while a lock or a position in a group is held, and ends them before anyone
// else can hold it. It is used once, by one goroutine.
type supervisor struct {
	app     *app
	session *session
	held    context.Context // ends when the lock or the position can no longer be relied on
	start   string          // start script: the first job, run again whenever the position changes
	command *job            // started after the first start script; nil for none
	stop    string          // stop script, run when all jobs have ended
	env     func(position) []string
	// moves delivers the positions of a member; jobs run while within returns true.
	moves    <-chan position
	within   func(position) bool
	position position

	clock    func() time.Duration
	terminal *terminal // nil for none
	signals  chan os.Signal
	control  <-chan order // from the watchdog
	lost     <-chan struct{}
	events   chan jobEvent
	done     chan struct{} // closed when events are no longer received
	groups   map[int]bool  // process groups of the jobs; false once the first process has ended

	next      *job // to be started when the jobs are not suspended
	suspended bool
	starting  bool // the start script runs
	again     bool // and is to run once more
	running   bool // the command runs
	begun     bool // the command was started
	leaving   bool // a signal has asked kith to end
	ending    bool // no job is started any more
	outcome   outcome
}

// outcome is why a supervisor has ended its jobs. The zero value means a change of the position.
type outcome struct {
	done     bool // a job has ended or failed, with this code and error
	code     int
	err      error
	lost     error // why the lock or the position was lost
	signaled bool  // a signal has asked kith to end
}

// run runs the jobs until the command ends, a script fails, the lock or position is lost or a signal
// asks it to end. It returns when all jobs have ended and the stop script has run.
func (s *supervisor) run(ctx context.Context) outcome {
	s.signals = make(chan os.Signal, 16)
	signal.Notify(s.signals, forwardedSignals()...)
	defer signal.Stop(s.signals)
	if ctx.Err() != nil || s.held.Err() != nil {
		return outcome{signaled: ctx.Err() != nil, lost: context.Cause(s.held)}
	}
	defer context.AfterFunc(ctx, func() {
		if context.Cause(ctx) == context.Canceled { // and not by a signal, which arrives itself
			s.signals <- syscall.SIGTERM
		}
	})()
	s.clock, s.lost, s.groups = boottime.Clock(), s.held.Done(), make(map[int]bool)
	s.events, s.done = make(chan jobEvent), make(chan struct{})
	defer close(s.done)
	if link := s.app.watchdog; link != nil {
		s.control, s.terminal = link.orders, openTerminal(link.group)
		defer s.terminal.close()
		for len(s.control) > 0 {
			s.obey(<-s.control)
		}
		defer link.report(report{})
	}
	s.report()
	switch {
	case s.start != "":
		s.runStart()
	case s.command != nil:
		s.launch(*s.command)
	}
	for !s.ending {
		s.wait(sweepInterval)
	}
	s.end()
	return s.outcome
}

// wait handles one event, if one arrives within the interval.
func (s *supervisor) wait(interval time.Duration) {
	timer := time.NewTimer(interval)
	defer timer.Stop()
	select {
	case e := <-s.events:
		s.jobChanged(e)
	case <-s.lost:
		s.lost = nil
		s.finish(outcome{lost: context.Cause(s.held)})
	case sig := <-s.signals:
		s.forward(sig)
	case s.position = <-s.moves:
		s.moved()
	case o := <-s.control:
		s.obey(o)
	case <-timer.C:
	}
}

// finish begins the end. The first reason is the outcome.
func (s *supervisor) finish(o outcome) {
	if !s.outcome.done && s.outcome.lost == nil {
		o.signaled = s.outcome.signaled
		s.outcome = o
	}
	s.ending = true
}

func (s *supervisor) runStart() {
	s.again = false
	s.launch(job{ID: startJob, Line: s.start})
}

// launch starts a job, as soon as the jobs are not suspended.
func (s *supervisor) launch(j job) {
	s.next = &j
	s.startNext()
}

func (s *supervisor) startNext() {
	if s.next == nil || s.suspended || s.ending {
		return
	}
	j := *s.next
	s.next = nil
	j.Env = s.env(s.position)
	if j.ID == startJob {
		s.starting = true
	} else {
		s.running, s.begun = true, true
	}
	group, err := s.spawn(j)
	if err != nil {
		s.jobEnded(jobEvent{job: j.ID, code: startFailed(err), err: err})
		return
	}
	s.groups[group] = true
	s.report()
}

// spawn starts the process of a job, whose events follow.
func (s *supervisor) spawn(j job) (group int, err error) {
	cmd := j.command()
	if f, ok := s.app.stdin.(*os.File); ok && j.Stdin {
		cmd.Stdin = f
	}
	cmd.Stdout, cmd.Stderr = s.app.childOutput(), s.app.stderr
	cmd.WaitDelay = killTimeout // where these are no files and another process keeps them open
	ownGroup(cmd, true)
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
func (s *supervisor) jobChanged(e jobEvent) {
	if e.stopped != 0 {
		s.jobStopped(e)
		return
	}
	s.takeTerminal(e)
	s.groups[e.group] = false
	s.report()
	s.jobEnded(e)
}

func (s *supervisor) jobEnded(e jobEvent) {
	if s.ending {
		return
	}
	if e.job == commandJob {
		s.running = false
		if e.err != nil {
			e.err = fmt.Errorf("the command %q cannot be run: %w", s.command, e.err)
		}
		s.finish(outcome{done: true, code: e.code, err: e.err})
		return
	}
	s.starting = false
	switch {
	case s.leaving: // the command decides
	case e.err != nil:
		s.finish(outcome{done: true, code: e.code, err: fmt.Errorf("the start script %q cannot be run: %w", s.start, e.err)})
	case e.code != 0:
		s.finish(outcome{done: true, code: e.code, err: fmt.Errorf("the start script %q failed with code %d", s.start, e.code)})
	case s.again:
		s.runStart()
	case s.command != nil && !s.begun:
		s.launch(*s.command)
	}
}

// moved deals with a change of the position.
func (s *supervisor) moved() {
	switch {
	case s.ending || s.leaving:
	case !s.within(s.position):
		s.ending = true
	case s.starting:
		s.again = true
	case s.start != "":
		s.runStart()
	}
}

// forward forwards a signal to the jobs. If it asks kith to end, the command decides how long that
// takes; without one the jobs are ended.
func (s *supervisor) forward(sig os.Signal) {
	if sig, ok := sig.(syscall.Signal); ok {
		for _, group := range s.alive() {
			signalGroup(group, sig)
		}
	}
	if endsKith(sig) {
		s.leaving, s.again, s.outcome.signaled = true, false, true
		s.ending = s.ending || !s.running
	}
}

// alive returns the process groups that may have processes.
func (s *supervisor) alive() []int {
	maps.DeleteFunc(s.groups, func(group int, first bool) bool { return !first && !groupLives(group) })
	return slices.Collect(maps.Keys(s.groups))
}

// report sends the running process groups to the watchdog.
func (s *supervisor) report() {
	if s.app.watchdog != nil {
		s.app.watchdog.report(report{
			Groups: s.alive(), Left: s.session.Left(), Grace: s.session.grace, Stop: s.stop, Env: s.env(s.position),
			API: s.session.agent.dial, Token: s.session.agent.token, Client: s.session.ID(),
		})
	}
}

// end ends all jobs and runs the stop script.
func (s *supervisor) end() {
	began, wait := s.clock(), func() { s.wait(endPoll) }
	ended := endGroups(s.alive, s.clock, func() time.Duration {
		return killTime(began, s.clock()+s.session.Left(), s.session.grace)
	}, wait)
	if !ended {
		s.app.note(someLeft)
	}
	if s.stop == "" {
		return
	}
	s.report()
	exited := make(chan int, 1)
	go func() { exited <- runStopScript(s.stop, s.env(s.position), s.app.childOutput(), s.app.stderr) }()
	for len(exited) == 0 {
		wait()
	}
	if code := <-exited; code != 0 {
		s.app.note("kith: the stop script %q failed with code %d", s.stop, code)
		s.finish(outcome{done: true})
		if s.outcome.code == 0 {
			s.outcome.code = code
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
			signalGroup(group, sig)
		}
	}
	began, hungUp, killed := clock(), false, time.Duration(0)
	send(syscall.SIGTERM)
	for len(alive()) > 0 {
		switch now, end := clock(), killAt(); {
		case killed != 0:
			if now > killed+killTimeout {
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

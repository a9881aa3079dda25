package supervise

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"syscall"
	"time"

	"github.com/kith-go/kith/internal/base/boottime"
)

// sweepInterval is the longest time that a supervisor waits for an event.
const sweepInterval = time.Second

// Position is the position of a member in its group.
type Position struct {
	Rank        int // 0 for the leader
	Leader      string
	LeaderToken uint64
}

// Session describes the session under which jobs run.
type Session struct {
	// ID identifies the session at the agent with the address API, which accepts Token. The
	// package only passes the three to [Watchdog.CloseSession].
	ID, API, Token string

	// Left returns the time until the deadline of the session. It must not block.
	Left func() time.Duration
	// Grace is the time from the deadline until the cluster ends the session.
	Grace time.Duration

	// TokenFile is a file that may contain a newer Token, and CAFile has the certificates to trust.
	// Each may be "".
	TokenFile, CAFile string
}

// Supervisor runs jobs while a lock or a position in a group is held, and ends them before anyone
// else can hold it. Set its exported fields and call [Supervisor.Run] once. The functions in the
// fields are called from the goroutine of Run.
type Supervisor struct {
	// Held ends when the lock or the position can no longer be relied on.
	Held    context.Context
	Session Session
	// Holder is the connection to the watchdog. With nil, jobs do not get the terminal, and may
	// survive if this process is killed.
	Holder *Holder

	// Start is a line for the shell. It runs first, and again after each change of the position.
	// It may be empty.
	Start string
	// Command is started after the first run of Start. It may be nil.
	Command *Command
	// Stop is a line for the shell that runs when all jobs have ended. It may be empty.
	Stop string
	// Env returns the variables to add to the environment of jobs.
	Env func(Position) []string

	// Position is the position at the start, and Moves delivers its changes. Jobs run while
	// Within returns true. All three are zero for a lock.
	Position Position
	Moves    <-chan Position
	Within   func(Position) bool

	// Stdin is the input of Command, if it is a file. Otherwise there is nothing to read.
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	// Note prints a warning.
	Note func(format string, args ...any)

	clock    func() time.Duration
	terminal *terminal // nil for none
	signals  chan os.Signal
	orders   <-chan order
	lost     <-chan struct{}
	events   chan jobEvent
	done     chan struct{} // closed when events are no longer received
	groups   map[int]bool  // process groups of the jobs; false once the first process has ended

	marks       map[int]string // by process group, of the jobs that have not exited normally
	descendants descendants    // zero until the jobs are interrupted

	next      job // waits until the jobs are not suspended
	suspended bool
	starting  bool // the start script runs
	again     bool // the start script is to run once more
	running   bool // the command runs
	leaving   bool // a signal has asked kith to end
	killed    bool // a signal has ended a job
	ending    bool // no more jobs are started
	outcome   Outcome
}

// Outcome says why a supervisor has ended its jobs. If Done, Lost and Signaled are zero, the
// position has changed to one at which no jobs run.
type Outcome struct {
	// Done means that the command has ended or a script has failed, with the exit code Code. Err
	// is set if kith has to explain the code.
	Done bool
	Code int
	Err  error

	// Lost is the cause if the lock or the position was lost.
	Lost error
	// Signaled means that a signal has asked kith to end.
	Signaled bool
	// Begun means that the supervisor has started the command, or tried to.
	Begun bool
	// Stopped means that the stop script has run.
	Stopped bool
}

// Run runs the jobs until the command ends, a script fails, the lock or position is lost, or a
// signal asks kith to end. It forwards signals to the jobs, and treats the cancellation of ctx as
// SIGTERM. It blocks until all jobs have ended and the stop script has run.
func (s *Supervisor) Run(ctx context.Context) Outcome {
	s.signals = make(chan os.Signal, 16)
	signal.Notify(s.signals, forwardedSignals()...)
	defer signal.Stop(s.signals)

	if ctx.Err() != nil || s.Held.Err() != nil {
		return Outcome{Signaled: ctx.Err() != nil, Lost: context.Cause(s.Held)}
	}
	defer context.AfterFunc(ctx, func() {
		if context.Cause(ctx) == context.Canceled { // not by a signal, which the supervisor receives directly
			s.signals <- syscall.SIGTERM
		}
	})()

	s.clock = boottime.Clock()
	s.lost = s.Held.Done()
	s.groups = make(map[int]bool)
	s.marks = make(map[int]string)
	s.events = make(chan jobEvent)
	s.done = make(chan struct{})
	defer close(s.done)

	if s.Holder != nil {
		s.orders = s.Holder.orders
		s.terminal = openTerminal(s.Holder.watchdogGroup)
		defer s.terminal.close()

		for len(s.orders) > 0 {
			s.obey(<-s.orders)
		}
		defer s.Holder.report(report{})
	}
	s.report()

	switch {
	case s.Start != "":
		s.runStart()
	case s.Command != nil:
		s.launch(commandJob)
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
	case o := <-s.orders:
		s.obey(o)
	case <-timer.C:
	}
}

// finish makes the supervisor end its jobs. The first reason becomes the outcome.
func (s *Supervisor) finish(o Outcome) {
	if !s.outcome.Done && s.outcome.Lost == nil {
		o.Signaled, o.Begun = s.outcome.Signaled, s.outcome.Begun
		s.outcome = o
	}
	s.ending = true
}

func (s *Supervisor) runStart() {
	s.again = false
	s.launch(startJob)
}

// launch starts a job as soon as the jobs are not suspended.
func (s *Supervisor) launch(j job) {
	s.next = j
	s.startNext()
}

func (s *Supervisor) startNext() {
	if s.next == noJob || s.suspended || s.ending {
		return
	}
	j := s.next
	s.next = noJob

	if j == startJob {
		s.starting = true
	} else {
		s.running, s.outcome.Begun = true, true
	}

	cmd := s.process(j)
	mark := addMark(cmd)
	group, err := s.spawn(j, cmd)
	if err != nil {
		s.jobEnded(jobEvent{job: j, code: StartFailed(err), err: err})
		return
	}

	s.groups[group], s.marks[group] = true, mark
	s.report()
}

// process returns the first process of a job, ready to start.
func (s *Supervisor) process(j job) *exec.Cmd {
	command := Command{Line: s.Start}
	if j == commandJob {
		command = *s.Command
	}

	cmd := command.process(s.Env(s.Position))
	if f, ok := s.Stdin.(*os.File); ok && j == commandJob {
		cmd.Stdin = f
	}
	cmd.Stdout, cmd.Stderr = s.Stdout, s.Stderr
	cmd.WaitDelay = killTimeout // if these are not files, and another process keeps them open

	OwnGroup(cmd)
	s.terminal.attach(cmd)
	return cmd
}

// spawn starts the process of a job, whose events then arrive in s.events.
func (s *Supervisor) spawn(j job, cmd *exec.Cmd) (group int, err error) {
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
			e.job, e.group = j, cmd.Process.Pid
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

// jobChanged handles a process that has stopped or ended. Its children may continue in its group.
func (s *Supervisor) jobChanged(e jobEvent) {
	if e.stopped != 0 {
		s.jobStopped(e)
		return
	}

	s.takeTerminal(e)
	s.groups[e.group] = false
	s.killed = s.killed || e.signaled
	if !s.interrupted() {
		delete(s.marks, e.group)
	}
	s.report()
	s.jobEnded(e)
}

func (s *Supervisor) jobEnded(e jobEvent) {
	if s.ending {
		return
	}

	if e.job == commandJob {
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
		err := fmt.Errorf("the start script %q cannot be run: %w", s.Start, e.err)
		s.finish(Outcome{Done: true, Code: e.code, Err: err})
	case e.code != 0:
		err := fmt.Errorf("the start script %q failed with code %d", s.Start, e.code)
		s.finish(Outcome{Done: true, Code: e.code, Err: err})
	case s.again:
		s.runStart()
	case s.Command != nil && !s.outcome.Begun:
		s.launch(commandJob)
	}
}

// moved handles a change of the position.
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

// forward forwards a signal to the jobs. If the signal asks kith to end, the command decides how
// long that takes. Without a command, the jobs are ended.
func (s *Supervisor) forward(sig os.Signal) {
	if endsKith(sig) {
		s.followDescendants()
		s.descendants.search(s.alive()) // while their parents run
	}

	if sig, ok := sig.(syscall.Signal); ok {
		for _, group := range s.alive() {
			signalGroup(group, sig)
		}
	}

	if endsKith(sig) {
		s.leaving = true
		s.again = false
		s.outcome.Signaled = true
		s.ending = s.ending || !s.running
	}
}

// interrupted reports whether the jobs end because of a signal, or because the lock or the position
// is lost.
func (s *Supervisor) interrupted() bool {
	return s.leaving || s.killed || s.Held.Err() != nil || s.ending && !s.outcome.Done
}

// followDescendants makes the descendants of the jobs end with them.
func (s *Supervisor) followDescendants() {
	s.descendants.table = newProcessTable(ownSession)
	s.descendants.marks = slices.Collect(maps.Values(s.marks))
}

// alive returns the process groups that may have processes, and forgets the others: the system
// may use their numbers again.
func (s *Supervisor) alive() []int {
	maps.DeleteFunc(s.groups, func(group int, first bool) bool {
		return !first && !GroupAlive(group)
	})
	return slices.Collect(maps.Keys(s.groups))
}

// report sends the running process groups and the deadline to the watchdog.
func (s *Supervisor) report() {
	if s.Holder == nil {
		return
	}

	s.Holder.report(report{
		Groups:    s.alive(),
		Marks:     slices.Collect(maps.Values(s.marks)),
		Left:      s.Session.Left(),
		Grace:     s.Session.Grace,
		Stop:      s.Stop,
		Env:       s.Env(s.Position),
		API:       s.Session.API,
		Token:     s.Session.Token,
		TokenFile: s.Session.TokenFile,
		CAFile:    s.Session.CAFile,
		Client:    s.Session.ID,
	})
}

// end ends all jobs and runs the stop script.
func (s *Supervisor) end() {
	if s.interrupted() {
		s.followDescendants()
	}

	began := s.clock()
	t := termination{
		alive:       s.alive,
		descendants: s.descendants,
		clock:       s.clock,
		killAt:      func() time.Duration { return killTime(began, s.clock()+s.Session.Left(), s.Session.Grace) },
		wait:        func() { s.wait(endPoll) },
		hangUp:      true,
	}
	if !t.run() {
		s.Note(someLeft)
	}

	if s.Stop != "" {
		s.runStop()
		s.outcome.Stopped = true
	}
}

// runStop runs the stop script, and handles events meanwhile.
func (s *Supervisor) runStop() {
	s.report()

	env := s.Env(s.Position)
	exited := make(chan int, 1)
	go func() { exited <- runStopScript(s.Stop, env, s.Stdout, s.Stderr) }()
	for len(exited) == 0 {
		s.wait(endPoll)
	}

	code := <-exited
	if code == 0 {
		return
	}

	s.Note("kith: the stop script %q failed with code %d", s.Stop, code)
	s.finish(Outcome{Done: true})
	if s.outcome.Code == 0 {
		s.outcome.Code = code
	}
}

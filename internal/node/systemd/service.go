package systemd

import (
	"context"
	"os"
	"sync"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/kith-go/kith/internal/api/duty"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/kithtype"
)

const socketVariable = "NOTIFY_SOCKET"

// closeTimeout limits the wait for a socket or a disk that hangs.
const closeTimeout = time.Second

// Node is the part of kith.Node that a Service needs.
type Node interface {
	Status() kithtype.Status
	Checkup(context.Context) kithtype.Checkup
	Context() context.Context
	Duties() *duty.Host
}

// Config describes the node of a Service.
type Config struct {
	// Off leaves the protocol to the program.
	Off bool

	// These are the fields of kith.Config. They choose the place of the record.
	Dir, Name string
	PID       uint32
}

// Service is a process as systemd sees it. Call its methods in the order of their declaration; all
// but Close are optional. They are safe for concurrent use, and only Close blocks.
type Service struct {
	notify   func(message string) error
	watchdog time.Duration // 0 if there is none

	changed  chan struct{} // has a value after a change of state
	attached chan struct{} // closed by Attach
	setUp    chan struct{} // closed by SetUpDone
	longWait *time.Timer   // fires when kith.Start has waited for other machines

	running   context.Context // ends when the stop begins
	beginStop context.CancelFunc
	closing   chan struct{}
	tasks     sync.WaitGroup

	mu    sync.Mutex // guards state
	state state
}

// state is what the process has done so far.
type state struct {
	node  Node   // nil until kith.Start has returned
	text  string // the status line while there is no node
	start startKind
	ready bool

	stopSteps bool      // the steps of the stop are running
	stepsEnd  time.Time // when they have ended
	failure   string    // the last status line after an error
}

// Start begins to report on a process that is about to call kith.Start. Pass the returned context
// to that call. The end of ctx begins the stop. Start reads the state directory, and blocks on
// its disk. The caller must call [Service.Close].
func Start(ctx context.Context, cfg Config) (context.Context, *Service) {
	s := newService(ctx)
	if !cfg.Off && s.connect() {
		s.run(recordOf(cfg))
	}
	return duty.WithWaiting(ctx, s.waiting), s
}

// Idle reports on a process that runs no node on purpose. It is ready at once, with this status
// line. The caller must call [Service.Close].
func Idle(ctx context.Context, status string) *Service {
	s := newService(ctx)
	s.state.text, s.state.ready = status, true
	if s.connect() {
		s.tasks.Go(s.report)
	}
	return s
}

// Disinherit removes the variables of the protocol from the environment, so that no child process
// speaks in the name of the unit.
func Disinherit() {
	for _, name := range []string{socketVariable, "WATCHDOG_USEC", "WATCHDOG_PID"} {
		os.Unsetenv(name)
	}
}

func newService(ctx context.Context) *Service {
	s := &Service{
		changed:  make(chan struct{}, 1),
		attached: make(chan struct{}),
		setUp:    make(chan struct{}),
		longWait: time.NewTimer(longWait),
		closing:  make(chan struct{}),
	}
	s.longWait.Stop()
	s.running, s.beginStop = context.WithCancel(ctx)
	return s
}

// connect reports whether systemd listens.
func (s *Service) connect() bool {
	s.notify = func(message string) error {
		_, err := daemon.SdNotify(false, message)
		return err
	}
	s.watchdog, _ = daemon.SdWatchdogEnabled(false) // 0 for a malformed value
	return os.Getenv(socketVariable) != ""
}

// run starts the goroutines. They are separate, so that no disk or probe delays the watchdog.
func (s *Service) run(r record) {
	s.state.start = r.read()

	s.tasks.Go(s.report)
	s.tasks.Go(func() { s.keep(r) })
	s.tasks.Go(func() {
		if s.awaitReady() {
			s.update(func(now *state) { now.ready = true })
		}
	})
}

func (s *Service) update(change func(*state)) {
	s.mu.Lock()
	change(&s.state)
	s.mu.Unlock()

	wakeup.Signal(s.changed)
}

func (s *Service) current() state {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state
}

// waiting records that kith.Start waits for other machines.
func (s *Service) waiting(reason string) {
	s.update(func(now *state) {
		if now.text == "" {
			s.longWait.Reset(longWait)
		}
		now.text = "not ready: " + reason
	})
}

// Attach says that kith.Start has returned the node. Call it once at most.
func (s *Service) Attach(node Node) {
	s.longWait.Stop()
	s.update(func(now *state) { now.node = node })
	close(s.attached)
}

// SetUpDone says that the process has opened its ports and started its work. Call it once at most.
func (s *Service) SetUpDone() {
	close(s.setUp)
	wakeup.Signal(s.changed)
}

// Stop says that the steps of the stop begin. It extends the time limit until done is called, and
// leaves the rest of the process half a minute from then.
func (s *Service) Stop() (done func()) {
	s.beginStop()
	s.update(func(now *state) { now.stopSteps = true })
	return func() {
		s.update(func(now *state) { now.stopSteps, now.stepsEnd = false, time.Now() })
	}
}

// Close sends the last message, and waits a second at most for that. err is the error with which
// the process ends, or nil. Every user of the machine can read the status line, so it shows err
// only if there has been no node: later errors may be the program's.
func (s *Service) Close(err error) {
	s.update(func(now *state) {
		switch {
		case err == nil:
		case now.node == nil:
			now.failure = "cannot start: " + err.Error()
		default:
			now.failure = "failed; the log has the cause"
		}
	})
	s.beginStop()
	close(s.closing)

	ended := make(chan struct{})
	go func() { // until the socket and the disk respond
		s.tasks.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-time.After(closeTimeout):
	}
}

package harness

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/testutil/process"
)

// CallTimeout limits short requests, such as asking a node for its leader.
const CallTimeout = 2 * time.Second

// DrainTimeout limits how long operations may take that are in progress at the end of a job.
const DrainTimeout = 10 * time.Second

// Child is a running child process: the benchmark's own binary, or the server program of another
// system, which accepts no requests. Its methods are not safe for concurrent use.
type Child struct {
	name     string
	log      string // path
	process  *process.Process
	external bool
	stdin    io.Closer     // nil if external
	requests *json.Encoder // nil if external
	replies  chan reply    // closed when the child has ended
}

// Supervisor starts child processes and kills them. It is safe for concurrent use.
type Supervisor struct {
	dir string // for logs

	mu       sync.Mutex // guards the fields below
	children map[*Child]bool
	started  int
	relays   []func() // each stops one
}

// NewSupervisor returns a supervisor that writes the logs of its children to dir.
func NewSupervisor(dir string) *Supervisor {
	return &Supervisor{dir: dir, children: make(map[*Child]bool)}
}

// Start starts the benchmark's binary as a child. It does not wait until the child is ready; see
// [Child.Ready].
func (s *Supervisor) Start(name string, spec Spec) (*Child, error) {
	return s.StartProgram("", name, spec)
}

// StartProgram is like [Supervisor.Start] for another build of the benchmark; "" is this one.
func (s *Supervisor) StartProgram(exe, name string, spec Spec) (*Child, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	exe = cmp.Or(exe, self)

	replies, childEnd, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer childEnd.Close()
	cmd := exec.Command(exe, childArg)
	cmd.ExtraFiles = []*os.File{childEnd}
	in, err := cmd.StdinPipe()
	if err != nil {
		replies.Close()
		return nil, err
	}
	c := &Child{name: name, stdin: in, requests: json.NewEncoder(in), replies: make(chan reply)}
	if err := s.run(c, cmd); err != nil {
		replies.Close()
		return nil, err
	}
	go c.readReplies(replies)
	if err := c.requests.Encode(spec); err != nil {
		return nil, c.withLog(err)
	}
	return c, nil
}

// StartCommand starts the server program of another system.
func (s *Supervisor) StartCommand(name string, cmd *exec.Cmd) (*Child, error) {
	c := &Child{name: name, external: true, replies: make(chan reply)}
	if err := s.run(c, cmd); err != nil {
		return nil, err
	}
	go func() {
		defer close(c.replies)
		c.process.Wait()
	}()
	return c, nil
}

// run starts cmd as the process of c, and redirects its output to a log file.
func (s *Supervisor) run(c *Child, cmd *exec.Cmd) error {
	s.mu.Lock()
	s.started++
	c.log = filepath.Join(s.dir, fmt.Sprintf("%02d-%s.log", s.started, c.name))
	s.mu.Unlock()
	log, err := os.Create(c.log)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	if c.process, err = process.Launch(cmd); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.children[c] = true
	return nil
}

// readReplies reads replies until the child ends and thereby closes the pipe.
func (c *Child) readReplies(from io.ReadCloser) {
	defer from.Close()
	defer close(c.replies)
	for lines := json.NewDecoder(from); ; {
		var a reply
		if lines.Decode(&a) != nil {
			return
		}
		c.replies <- a
	}
}

// Kill kills the child with SIGKILL and waits until it has ended. It may be called while another
// goroutine waits for a reply.
func (s *Supervisor) Kill(c *Child) {
	s.mu.Lock()
	delete(s.children, c)
	s.mu.Unlock()
	c.process.Kill()
	for range c.replies { // discards remaining replies
	}
}

// Stop asks the child to end in an orderly way, and waits until it has. After the limit it kills the child.
func (s *Supervisor) Stop(c *Child, limit time.Duration) {
	defer time.AfterFunc(limit, c.process.Kill).Stop()
	c.stdin.Close()
	for range c.replies { // until it has ended
	}
	s.Kill(c)
}

// relay starts a relay that runs until KillAll, and returns its address.
func (s *Supervisor) relay(target string, roundTrip time.Duration) (string, error) {
	addr, stop, err := startRelay(target, roundTrip)
	if err != nil {
		return "", err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.relays = append(s.relays, stop)
	return addr, nil
}

// KillAll kills all running children, and stops the relays between them.
func (s *Supervisor) KillAll() {
	s.mu.Lock()
	relays := s.relays
	var all []*Child
	for c := range s.children {
		all = append(all, c)
	}
	s.mu.Unlock()
	for _, c := range all {
		s.Kill(c)
	}
	for _, stop := range relays {
		stop()
	}
}

// PID returns the child's process ID.
func (c *Child) PID() int { return c.process.PID() }

// Ready waits until the child is ready. It does not wait for programs of other systems: probe those
// through a load generator.
func (c *Child) Ready(limit time.Duration) error {
	if c.external {
		return nil
	}
	return c.wait(limit, nil)
}

// GC makes the child collect garbage, unless it is a program of another system.
func (c *Child) GC() error {
	if c.external {
		return nil
	}
	return c.Call(DrainTimeout, methodGC, nil, nil)
}

// Call sends a request and decodes the reply into result, unless that is nil. If the child reports
// an error, its type is *[ReplyError]. After any other error the child is unusable.
func (c *Child) Call(limit time.Duration, method string, body, result any) error {
	text, err := json.Marshal(body)
	if err != nil {
		return err
	}
	if c.external {
		return fmt.Errorf("%s accepts no requests", c.name)
	}
	if err := c.requests.Encode(request{Method: method, Body: text}); err != nil {
		return c.withLog(err)
	}
	return c.wait(limit, result)
}

// ReplyError is an error that a child has returned. The child continues to run.
type ReplyError struct{ Child, Text string }

func (e *ReplyError) Error() string { return e.Child + ": " + e.Text }

func (c *Child) wait(limit time.Duration, result any) error {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case a, ok := <-c.replies:
		if !ok {
			return c.withLog(errors.New("the process has ended"))
		}
		if a.Error != "" {
			return &ReplyError{c.name, a.Error}
		}
		if result == nil {
			return nil
		}
		if a.Body == nil {
			return c.withLog(errors.New("the reply has no result"))
		}
		return json.Unmarshal(a.Body, result)
	case <-timer.C:
		return c.withLog(fmt.Errorf("no reply within %v", limit))
	}
}

// withLog adds the last lines of the child's log to err.
func (c *Child) withLog(err error) error {
	return fmt.Errorf("%s: %w; last lines of its log %s:\n%s", c.name, err, c.log, tail(c.log, 20))
}

func tail(path string, n int) string {
	text, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimRight(string(text), "\n"), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}

package replicas

import (
	"io"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/kith-go/kith/internal/testutil/process"
)

// parentPipe is the file descriptor of a pipe that each started process inherits. A read from it
// returns when the test's process has ended.
const parentPipe = 3

// Process is a process that runs the example. Its methods fail the test on errors, and must be called
// from the test's goroutine.
type Process struct {
	Name string

	*process.Process
	t     testing.TB
	stdin io.WriteCloser
}

// Run starts the example with args only. The name appears in messages of the test.
func (c *Cluster) Run(name string, args ...string) *Process {
	c.t.Helper()
	p := &Process{Name: name, t: c.t}
	inherited, held, err := os.Pipe()
	p.must(err)
	defer inherited.Close() // the process has a copy
	c.t.Cleanup(func() { held.Close() })

	cmd := process.Self(args...)
	cmd.Dir, cmd.Env, cmd.ExtraFiles = c.dir, environment(c.dir), []*os.File{inherited}
	p.stdin, err = cmd.StdinPipe()
	p.must(err)
	p.Process = process.Start(c.t, cmd)
	return p
}

// Lines returns the complete lines that the process has printed.
func (p *Process) Lines() []string { return p.Stdout.Lines() }

// HasPrinted reports whether a line contains text.
func (p *Process) HasPrinted(text string) bool {
	return slices.ContainsFunc(p.Lines(), func(line string) bool { return strings.Contains(line, text) })
}

// AwaitLine waits for a line that contains text, and returns the first one. It fails the test if the
// process ends without printing one.
func (p *Process) AwaitLine(text string) string {
	p.t.Helper()
	return p.Process.AwaitLine(p.t, text)
}

// WriteLine writes a line to the standard input of the process.
func (p *Process) WriteLine(line string) {
	p.t.Helper()
	_, err := io.WriteString(p.stdin, line+"\n")
	p.must(err)
}

// CloseInput ends the standard input of the process.
func (p *Process) CloseInput() {
	p.t.Helper()
	p.must(p.stdin.Close())
}

// Pause suspends the process until [Process.Resume].
func (p *Process) Pause() {
	p.t.Helper()
	p.must(p.Process.Pause())
}

// Resume continues a paused process.
func (p *Process) Resume() {
	p.t.Helper()
	p.must(p.Process.Resume())
}

// Terminate sends SIGTERM, waits until the process has ended, and fails the test unless its exit code
// is 0.
func (p *Process) Terminate() {
	p.t.Helper()
	p.must(p.Signal(syscall.SIGTERM))
	if code := p.AwaitExit(p.t); code != 0 {
		p.t.Errorf("%s ended with exit code %d", p.Name, code)
	}
}

func (p *Process) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatalf("%s: %v", p.Name, err)
	}
}

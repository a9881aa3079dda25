//go:build unix

package e2e

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/kv"
)

// ErrExited means that the process of a node has exited, or never ran.
var ErrExited = errors.New("the node's process has exited")

// Node is a node's process, as the test sees it. It is safe for concurrent use.
type Node struct {
	*process.Process

	stopping atomic.Bool   // the test ends it
	lines    chan []byte   // to its standard input
	sent     atomic.Int64  // lines
	quit     chan struct{} // closed by askToExit
	exit     func()        // closes quit, which ends its standard input
	started  chan response // has the first response, once
	exited   chan struct{} // closed when there is no more output, and the process has ended
	wg       sync.WaitGroup

	mu    sync.Mutex // guards the fields below
	calls map[uint64]*call
	last  uint64
}

// call is a request in progress.
type call struct {
	responses chan response
	done      chan struct{} // closed when no more responses are received
}

// launch starts a node's process, which appends to its log. It does not wait until the node
// has started.
func (c *cluster) launch(config Config) (*Node, error) {
	exe, err := os.Executable()
	if err != nil {
		return nil, err
	}
	exe = cmp.Or(c.Programs[config.Name], exe)
	command := []string{exe}
	if c.Command != nil {
		command = append(c.Command(config.Name), exe)
	}
	text, err := json.Marshal(config)
	if err != nil {
		return nil, err
	}
	log, err := os.OpenFile(c.LogPath(config.Name), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close() // the process has its own
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Env = append(os.Environ(), configVariable+"="+string(text), "PEERS_SYNC_URL=", "KITH_KEY_FILE=")
	cmd.Stderr = log
	if c.Stderr != nil {
		cmd.Stderr = c.Stderr(config.Name)
	}
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, nodeEnd, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer nodeEnd.Close()
	cmd.Stdout = nodeEnd
	launched, err := process.Launch(cmd)
	if err != nil {
		out.Close()
		return nil, err
	}
	p := &Node{
		Process: launched, lines: make(chan []byte), quit: make(chan struct{}), started: make(chan response, 1),
		exited: make(chan struct{}), calls: make(map[uint64]*call),
	}
	p.exit = sync.OnceFunc(func() { close(p.quit) })
	p.wg.Go(func() { p.write(in) })
	p.wg.Go(func() { p.read(out) })
	return p, nil
}

// write sends requests until the process exits or has to.
func (p *Node) write(in io.WriteCloser) {
	defer in.Close()
	for {
		select {
		case line := <-p.lines:
			if _, err := in.Write(line); err != nil {
				return // it has exited, and read ends too
			}
			p.sent.Add(1)
		case <-p.quit:
			return
		case <-p.exited:
			return
		}
	}
}

// read passes responses to their calls until there are no more.
func (p *Node) read(out io.ReadCloser) {
	defer close(p.exited)
	defer out.Close()
	for decoder := json.NewDecoder(out); ; {
		var r response
		if decoder.Decode(&r) != nil {
			break
		}
		if r.ID == 0 {
			p.started <- r
			continue
		}
		p.mu.Lock()
		c := p.calls[r.ID]
		p.mu.Unlock()
		if c == nil {
			continue // too late
		}
		select {
		case c.responses <- r:
		case <-c.done:
		}
	}
	p.Kill() // if it is still running, its output was invalid
}

// ask sends q to the node and passes the changes it sends to receive. It blocks until the
// final response, or until the process exits or ctx ends. sent is false if the node certainly
// never receives q.
func (p *Node) ask(ctx context.Context, q request, receive func(kv.Change)) (r response, sent bool, err error) {
	c := &call{responses: make(chan response), done: make(chan struct{})}
	defer close(c.done)
	p.mu.Lock()
	p.last++
	q.ID = p.last
	p.calls[q.ID] = c
	p.mu.Unlock()
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.calls, q.ID)
	}()
	if deadline, ok := ctx.Deadline(); ok && q.Millis == 0 {
		q.Millis = max(time.Until(deadline).Milliseconds(), 1)
	}
	line, err := json.Marshal(q)
	if err != nil {
		return response{}, false, err
	}
	select {
	case p.lines <- append(line, '\n'):
	case <-p.exited:
		return response{}, false, ErrExited
	case <-p.quit:
		return response{}, false, ErrExited
	case <-ctx.Done():
		return response{}, false, context.Cause(ctx)
	}
	for {
		select {
		case r := <-c.responses:
			if r.Change == nil {
				return r, true, r.err()
			}
			receive(*r.Change)
		case <-p.exited:
			return response{}, true, ErrExited
		case <-ctx.Done():
			return response{}, true, context.Cause(ctx)
		}
	}
}

// WaitStarted waits until the node has started, and returns why it could not.
func (p *Node) WaitStarted(ctx context.Context) error {
	select {
	case r := <-p.started:
		p.started <- r // for the next caller
		return r.err()
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-p.exited:
	}
	select {
	case r := <-p.started:
		p.started <- r
		return r.err()
	default:
		return fmt.Errorf("%w before it started", ErrExited)
	}
}

// Sent returns how many requests the process was sent. It may not have read all of them.
func (p *Node) Sent() int64 { return p.sent.Load() }

// Ready waits until the node takes part in consensus and has all acknowledged changes.
func (p *Node) Ready(ctx context.Context) error {
	_, _, err := p.ask(ctx, request{Ready: true}, nil)
	return err
}

// Lead makes the node the leader.
func (p *Node) Lead(ctx context.Context) error {
	_, _, err := p.ask(ctx, request{Lead: true}, nil)
	return err
}

// Backup has the node write a backup to a file.
func (p *Node) Backup(ctx context.Context, path string) error {
	_, _, err := p.ask(ctx, request{Backup: path}, nil)
	return err
}

// Watch passes the changes of keys after a revision to receive, up to that of the key until.
func (p *Node) Watch(ctx context.Context, prefix string, after uint64, until string, receive func(kv.Change)) error {
	_, _, err := p.ask(ctx, request{Watch: &watchRequest{Prefix: prefix, After: after, Until: until}}, receive)
	return err
}

// kill sends SIGKILL and does not wait.
func (p *Node) kill() {
	p.stopping.Store(true)
	p.Signal(os.Kill)
}

// close asks the process to exit. That it does not within the timeout is an error, and so is
// an exit code other than 0, unless the process was killed before.
func (p *Node) close(timeout time.Duration) error {
	p.Resume()
	killed := p.stopping.Swap(true)
	p.exit()
	var err error
	select {
	case <-p.exited:
		if !killed && p.ExitCode() != 0 {
			err = fmt.Errorf("the process was asked to exit, and did with %v", p.Wait())
		}
	case <-time.After(timeout):
		err = fmt.Errorf("the process was asked to exit, and did not within %v", timeout)
		p.Abort() // logs where it hangs
	}
	return errors.Join(err, p.wait())
}

// wait waits until a killed process has exited, with the goroutines that serve it.
func (p *Node) wait() error {
	done := make(chan struct{})
	go func() {
		defer close(done)
		p.wg.Wait()
	}()
	select {
	case <-done:
		return nil
	case <-time.After(patience):
		return fmt.Errorf("process %d was killed and has not exited within %v", p.PID(), patience)
	}
}

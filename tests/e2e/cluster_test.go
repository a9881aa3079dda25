//go:build unix

package e2e

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/check"
)

// patience is the timeout for everything that must happen eventually.
const patience = 50 * time.Second

// cluster is a number of nodes with one peers file, each a process. Its methods are safe for
// concurrent use if they do not fail the test.
type cluster struct {
	T        *testing.T
	Recorder *check.Recorder
	Names    []string // of the nodes
	// Observers are those of Names that are not in the peers file.
	Observers []string
	Dir       string // has the peers file, the key, and a directory for each node
	// Command returns the first words of a node's command line, such as "nice". Nil means none.
	Command func(name string) []string
	// Stderr returns the standard error of a node. Nil means its log file.
	Stderr func(name string) *os.File
	// Programs has the test binaries of nodes that do not run this one. It must not change while a node starts.
	Programs map[string]string
	LogLevel slog.Level // of the nodes

	logs       string
	wg         sync.WaitGroup // waits for the exit of processes
	unreliable sync.Map       // names of nodes; their clients do not rely on locks

	mu        sync.Mutex // guards processes
	processes map[string]*Node
}

// clusterOf creates the files of a cluster with these peers and starts no node. The nodes exit with the test, which
// shows their logs if it has failed.
func clusterOf(t *testing.T, list *peers.Peers) *cluster {
	t.Helper()
	c := &cluster{T: t, Recorder: check.NewRecorder(), Dir: t.TempDir(), logs: t.ArtifactDir(),
		Programs: make(map[string]string), processes: make(map[string]*Node)}
	for _, p := range list.Peers {
		c.Names = append(c.Names, p.Name)
	}
	c.WritePeers(list)
	if err := os.WriteFile(filepath.Join(c.Dir, "key"), []byte(kith.NewKey()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.close)
	return c
}

// WritePeers replaces the peers file.
func (c *cluster) WritePeers(list *peers.Peers) {
	c.T.Helper()
	if err := list.Dump(c.Config("").PeersPath); err != nil {
		c.T.Fatal(err)
	}
}

// NodeDir returns the directory of a node.
func (c *cluster) NodeDir(name string) string { return filepath.Join(c.Dir, name) }

// LogPath returns the path of a node's log.
func (c *cluster) LogPath(name string) string { return filepath.Join(c.logs, name+".log") }

// Config returns the configuration of a node's process. Its peers file is NAME.json in c.Dir if that exists, else the one that
// the nodes share.
func (c *cluster) Config(name string) Config {
	path := filepath.Join(c.Dir, name+".json")
	if _, err := os.Stat(path); err != nil {
		path = filepath.Join(c.Dir, "peers.json")
	}
	if slices.Contains(c.Observers, name) {
		return Config{Name: name, PeersPath: path, Observer: true, LogLevel: c.LogLevel}
	}
	return Config{Name: name, PeersPath: path, Dir: c.NodeDir(name), LogLevel: c.LogLevel, Standalone: len(c.Names) == 1}
}

// Others returns the names of all nodes but one.
func (c *cluster) Others(except string) []string {
	return slices.DeleteFunc(slices.Clone(c.Names), func(name string) bool { return name == except })
}

// Stop asks all nodes to exit, also those that are paused, and waits until they have.
func (c *cluster) Stop() {
	var stopping sync.WaitGroup
	for _, name := range c.Names {
		if p := c.Node(name); p != nil {
			stopping.Go(func() {
				if err := p.close(patience / 2); err != nil {
					c.T.Errorf("%s: %v", name, err)
				}
			})
		}
	}
	stopping.Wait()
	c.wg.Wait()
}

// close stops all nodes, and shows their logs if the test has failed.
func (c *cluster) close() {
	c.Stop()
	if !c.T.Failed() {
		return
	}
	for _, name := range c.Names {
		log, err := os.ReadFile(c.LogPath(name))
		c.T.Logf("end of the log of %s (%v):\n%s", name, err, log[max(0, len(log)-6000):])
	}
}

// Node returns the running process of the node, nil if there is none.
func (c *cluster) Node(name string) *Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p := c.processes[name]; p != nil && p.Running() {
		return p
	}
	return nil
}

// Start starts the node and does not wait until it serves. Its exit fails the test, unless
// the test has caused it.
func (c *cluster) Start(name string) {
	c.T.Helper()
	c.StartWith(c.Config(name))
}

// StartWith is Start with a configuration of the caller.
func (c *cluster) StartWith(config Config) {
	c.T.Helper()
	name := config.Name
	p, err := c.launch(config)
	if err != nil {
		c.T.Fatal(err)
	}
	c.mu.Lock()
	c.processes[name] = p
	c.mu.Unlock()
	c.wg.Go(func() {
		<-p.exited
		if !p.stopping.Load() {
			c.T.Errorf("%s exited: %v, started: %v", name, p.Wait(), p.WaitStarted(context.Background()))
		}
	})
}

// StartFails starts a node that must fail to start, and returns its error.
func (c *cluster) StartFails(config Config) error {
	c.T.Helper()
	p, err := c.launch(config)
	if err != nil {
		c.T.Fatal(err)
	}
	p.stopping.Store(true)
	ctx, cancel := context.WithTimeout(c.T.Context(), patience)
	defer cancel()
	failure := p.WaitStarted(ctx)
	if err := p.close(patience / 2); err != nil {
		c.T.Errorf("%+v: %v", config, err)
	} else if code := p.ExitCode(); code != 1 {
		c.T.Errorf("%+v: the exit code is %d", config, code)
	}
	return failure
}

// Kill sends SIGKILL to the nodes that run, as simultaneously as possible, and waits until
// they are dead.
func (c *cluster) Kill(names ...string) {
	c.ClientsStopped(names...)
	var killed []*Node
	for _, name := range names {
		if p := c.Node(name); p != nil {
			killed = append(killed, p)
		}
	}
	for _, p := range killed {
		p.kill()
	}
	for _, p := range killed {
		if err := p.wait(); err != nil {
			c.T.Error(err)
		}
	}
}

// Heal resumes the nodes that are paused, starts those that are dead, and waits until all are
// ready.
func (c *cluster) Heal() {
	c.T.Helper()
	for _, name := range c.Names {
		if p := c.Node(name); p != nil {
			p.Resume()
		} else {
			c.Start(name)
		}
	}
	c.Ready()
}

// Ready waits until the nodes that run take part in consensus and have all acknowledged
// changes.
func (c *cluster) Ready() {
	c.T.Helper()
	ctx, cancel := context.WithTimeout(c.T.Context(), patience)
	defer cancel()
	for _, name := range c.Names {
		p := c.Node(name)
		if p == nil {
			continue
		}
		if err := p.WaitStarted(ctx); err != nil {
			c.T.Fatalf("%s does not start: %v", name, err)
		}
		if err := p.Ready(ctx); err != nil {
			c.T.Fatalf("%s is not ready: %v", name, err)
		}
	}
}

// Status returns the node's status; ok is false if it does not answer soon.
func (c *cluster) Status(name string) (s Status, ok bool) {
	p := c.Node(name)
	if p == nil {
		return s, false
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	r, _, err := p.ask(ctx, request{Status: true}, nil)
	if err != nil {
		return s, false
	}
	return *r.Status, true
}

// Leader waits until the nodes that run agree on a leader, and returns its name.
func (c *cluster) Leader() string {
	c.T.Helper()
	var leader string
	c.Eventually("a leader", func() bool {
		leader = ""
		for _, name := range c.Names {
			if c.Node(name) == nil {
				continue
			}
			s, ok := c.Status(name)
			if !ok || s.Leader == "" || leader != "" && s.Leader != leader {
				return false
			}
			leader = s.Leader
		}
		s, ok := c.Status(leader)
		return ok && s.State == "leader"
	})
	return leader
}

// Eventually waits until ok returns true.
func (c *cluster) Eventually(what string, ok func() bool) {
	c.T.Helper()
	if !wait.Within(patience, ok) {
		c.T.Fatalf("timed out waiting for %s", what)
	}
}

// Must does op on the node and fails the test unless it was done.
func (c *cluster) Must(name string, op check.Op) check.Result {
	c.T.Helper()
	ctx, cancel := context.WithTimeout(c.T.Context(), patience)
	defer cancel()
	r := client{c, name}.Do(ctx, op)
	if r.Outcome != outcome.Done {
		c.T.Fatalf("%s on %s: %v", op, name, r.Err)
	}
	return r
}

// Verify reads the keys with the prefixes on each node and checks what was recorded. reproduce
// is the command that runs the test again.
func (c *cluster) Verify(reproduce string, prefixes ...string) {
	c.T.Helper()
	for i, name := range c.Names {
		for _, prefix := range prefixes {
			if r := c.Recorder.Do(c.T.Context(), 1000+i, client{c, name}, check.Op{Kind: check.All, Key: prefix}); r.Err != nil {
				c.T.Fatalf("%s: %v", name, r.Err)
			}
		}
	}
	h := c.Recorder.History()
	c.T.Log(h.Summary())
	if len(h.Operations) == 0 {
		c.T.Error("nothing was recorded")
	}
	check.Verify(c.T, reproduce, c.Recorder)
}

// client does operations on a node, in its current process.
type client struct {
	cluster *cluster
	name    string
}

// Client returns a client of the node, which also works after restarts.
func (c *cluster) Client(name string) check.Client { return client{c, name} }

// Do implements check.Client. Without an answer the outcome is unknown, unless the node never
// received op.
func (c client) Do(ctx context.Context, op check.Op) check.Result {
	p := c.cluster.Node(c.name)
	if p == nil {
		return check.Result{Err: ErrExited}
	}
	return p.do(ctx, request{Op: &op})
}

// do sends q, which has an Op, and returns its result.
func (p *Node) do(ctx context.Context, q request) check.Result {
	r, sent, err := p.ask(ctx, q, nil)
	var result check.Result
	switch {
	case r.Result != nil:
		result = *r.Result
	case sent:
		result.Outcome = outcome.Unknown
	}
	result.Err = err
	return result
}

// Watch records the changes of keys that the node sends, up to that of the key until. After a
// restart of the node it continues after the last revision.
func (c *cluster) Watch(name, prefix, until string) {
	var after uint64
	for done := false; !done && c.T.Context().Err() == nil; {
		p := c.Node(name)
		if p == nil {
			time.Sleep(10 * time.Millisecond)
			continue
		}
		w := c.Recorder.Watch(name, prefix, after)
		err := p.Watch(c.T.Context(), prefix, after, until, func(change kv.Change) {
			w.Receive(change)
			if change.Last {
				after = uint64(change.Revision)
			}
			done = done || change.Key == until
		})
		if errors.Is(err, kith.ErrRemoved) { // until the node returns as a new member
			time.Sleep(10 * time.Millisecond)
			continue
		}
		if err != nil && !errors.Is(err, ErrExited) && c.T.Context().Err() == nil {
			c.T.Errorf("%s ended its watch: %v", name, err)
			return
		}
	}
}

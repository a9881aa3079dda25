package harness

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
)

// ClusterSize is the number of servers of each system.
const ClusterSize = 3

const (
	// StartTimeout limits how long a cluster or server may take to become ready.
	StartTimeout = 60 * time.Second
	// FillTimeout limits how long it may take to write a million keys or to recover them.
	FillTimeout = 20 * time.Minute
	// RecoveryTimeout limits how long a cluster may be unavailable after the death of a server.
	RecoveryTimeout = 30 * time.Second
	// PollInterval is the time between checks of a condition.
	PollInterval = 5 * time.Millisecond
)

// ClusterConfig configures [StartCluster].
type ClusterConfig struct {
	System        string // kind of the servers; that of load generators is System+"-load"
	Dir           string // parent of the servers' state directories
	Profile       string
	Conns         int
	Embedded      bool // jobs run in the servers' processes
	LoadGenerator bool // start a process that runs jobs as a client
	Fast          bool // see Spec
	// RoundTrip, unless it is 0, is added by a relay to the connections between the servers.
	RoundTrip time.Duration
	// Program is another build of the benchmark, which runs the servers and load generators; "" is
	// this one.
	Program string
	// Command returns the command that starts a server. If it is nil, the benchmark's binary is the
	// server.
	Command func(Spec) (*exec.Cmd, error)
}

// Cluster is a running system: its servers and, optionally, a load generator. While another system
// is measured, all of its processes are stopped with SIGSTOP, because idle clusters use CPU time,
// too.
type Cluster struct {
	System        string
	Servers       []*Child
	LoadGenerator *Child // nil if there is none
	// Startup is how long the latest [Cluster.StartAll] has taken.
	Startup time.Duration

	supervisor *Supervisor
	config     ClusterConfig
	spec       Spec // Kind and Node differ between the processes
}

// StartCluster starts a cluster and waits until all of its servers accept writes.
func StartCluster(s *Supervisor, cfg ClusterConfig) (*Cluster, error) {
	c := &Cluster{System: cfg.System, Servers: make([]*Child, ClusterSize), supervisor: s, config: cfg,
		spec: Spec{Conns: cfg.Conns, Profile: cfg.Profile, Fast: cfg.Fast}}
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, err
	}
	ports, err := FreePorts(3 * ClusterSize)
	if err != nil {
		return nil, err
	}
	for i := range c.Servers {
		name := fmt.Sprintf("%s-%d", cfg.System, i)
		dir := filepath.Join(cfg.Dir, name)
		if err := os.Mkdir(dir, 0o700); err != nil {
			return nil, err
		}
		c.spec.Members = append(c.spec.Members, Member{Name: name, Dir: dir,
			Client: ports[3*i], Peer: ports[3*i+1], Extra: ports[3*i+2]})
		if m := &c.spec.Members[i]; cfg.RoundTrip > 0 {
			if m.Relay, err = s.relay(m.PeerAddr(), cfg.RoundTrip); err != nil {
				return nil, err
			}
		}
	}
	if err := c.StartAll(); err != nil {
		return nil, err
	}
	if cfg.LoadGenerator {
		if c.LoadGenerator, err = c.StartLoadGenerator(); err != nil {
			return nil, err
		}
	}
	return c, c.awaitServing()
}

// StartAll starts all servers at once, and waits until each has reported that it is ready. None may
// be running.
func (c *Cluster) StartAll() error {
	start := time.Now()
	for i := range c.Servers {
		if err := c.launch(i); err != nil {
			return err
		}
	}
	for _, server := range c.Servers {
		if err := server.Ready(StartTimeout); err != nil {
			return err
		}
	}
	c.Startup = time.Since(start)
	return nil
}

// StartLoadGenerator starts an additional load generator. The caller must kill it before
// [Cluster.Pause].
func (c *Cluster) StartLoadGenerator() (*Child, error) {
	s := c.spec
	s.Kind = c.System + "-load"
	load, err := c.start(s.Kind, s)
	if err != nil {
		return nil, err
	}
	return load, load.Ready(StartTimeout)
}

func (c *Cluster) start(name string, s Spec) (*Child, error) {
	return c.supervisor.StartProgram(c.config.Program, name, s)
}

func (c *Cluster) launch(i int) (err error) {
	s := c.spec
	s.Kind, s.Node = c.System, i
	if c.config.Command == nil {
		c.Servers[i], err = c.start(s.Members[i].Name, s)
		return err
	}
	cmd, err := c.config.Command(s)
	if err != nil {
		return err
	}
	c.Servers[i], err = c.supervisor.StartCommand(s.Members[i].Name, cmd)
	return err
}

// Members returns the servers' names, directories and ports. The caller must not change them.
func (c *Cluster) Members() []Member { return c.spec.Members }

// Worker returns the process that runs jobs for node.
func (c *Cluster) Worker(node int) *Child {
	if c.config.Embedded {
		return c.Servers[node]
	}
	return c.LoadGenerator
}

// poll repeats a request until ok accepts the reply.
func poll[T any](c *Cluster, limit time.Duration, method string, node int, ok func(T) bool) (T, error) {
	var last error
	for start := time.Now(); time.Since(start) < limit; time.Sleep(PollInterval) {
		var a T
		var result any = &a
		if method == methodProbe {
			result = nil
		}
		err := c.Worker(node).Call(CallTimeout+DrainTimeout, method, nodeArg{node}, result)
		if _, ok := errors.AsType[*ReplyError](err); err != nil && !ok {
			return a, err
		}
		if err == nil && ok(a) {
			return a, nil
		}
		if last = err; err == nil {
			last = fmt.Errorf("last reply: %v", a)
		}
	}
	var none T
	return none, fmt.Errorf("%s: %s on node %d: timed out after %v: %w", c.System, method, node, limit, last)
}

func anyAnswer[T any](T) bool { return true }

// awaitServing waits until each node accepts a write.
func (c *Cluster) awaitServing() error {
	for i := range c.Servers {
		if _, err := poll(c, StartTimeout, methodProbe, i, anyAnswer[int]); err != nil {
			return err
		}
	}
	return nil
}

// Leader returns the leader according to the first node.
func (c *Cluster) Leader() (int, error) {
	return poll(c, StartTimeout, methodLeader, 0, anyAnswer[int])
}

// Follower returns a node other than leader.
func (c *Cluster) Follower(leader int) int { return (leader + 1) % ClusterSize }

// CaughtUp waits until node has applied everything that other has applied now.
func (c *Cluster) CaughtUp(node, other int) error {
	target, err := poll(c, RecoveryTimeout, methodApplied, other, anyAnswer[uint64])
	if err != nil {
		return err
	}
	_, err = poll(c, FillTimeout, methodApplied, node, func(n uint64) bool { return n >= target })
	return err
}

// Restart kills a server if it still runs, starts it again, and waits until it has caught up with
// other. It returns how long that took from the start of the process.
func (c *Cluster) Restart(node, other int) (time.Duration, error) {
	c.supervisor.Kill(c.Servers[node])
	start := time.Now()
	if err := c.launch(node); err != nil {
		return 0, err
	}
	if err := c.Servers[node].Ready(StartTimeout); err != nil {
		return 0, err
	}
	if err := c.CaughtUp(node, other); err != nil {
		return 0, err
	}
	took := time.Since(start)
	return took, c.awaitServing()
}

// Update stops a server in an orderly way, as for an upgrade, starts it again, and waits until it has
// caught up with other.
func (c *Cluster) Update(node, other int) error {
	c.supervisor.Stop(c.Servers[node], StartTimeout)
	_, err := c.Restart(node, other)
	return err
}

// Lose kills a server and deletes its state.
func (c *Cluster) Lose(node int) error {
	c.supervisor.Kill(c.Servers[node])
	dir := c.spec.Members[node].Dir
	return errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700))
}

// Replace starts an empty server in the place of a lost one, and does not wait until it is ready.
func (c *Cluster) Replace(node int) error {
	c.spec.Replaces = true
	defer func() { c.spec.Replaces = false }()
	return c.launch(node)
}

// Memory returns the mean anonymous resident memory of the servers in bytes, after a garbage
// collection if the server supports that.
func (c *Cluster) Memory() (float64, error) {
	var sum int64
	for _, server := range c.Servers {
		if err := server.GC(); err != nil {
			return 0, err
		}
		bytes, err := AnonMemory(server.PID())
		if err != nil {
			return 0, err
		}
		sum += bytes
	}
	return float64(sum) / float64(len(c.Servers)), nil
}

// Member returns the ports and the directory of a server.
func (c *Cluster) Member(node int) Member { return c.spec.Members[node] }

// PIDs returns the process IDs of the servers.
func (c *Cluster) PIDs() (pids []int) {
	for _, server := range c.Servers {
		pids = append(pids, server.PID())
	}
	return pids
}

func (c *Cluster) all() []*Child {
	if c.LoadGenerator == nil {
		return c.Servers
	}
	return append([]*Child{c.LoadGenerator}, c.Servers...)
}

// Pause stops all processes and writes their data from the page cache to disk.
func (c *Cluster) Pause() error {
	var errs []error
	for _, each := range c.all() {
		errs = append(errs, each.process.Pause())
	}
	syscall.Sync()
	return errors.Join(errs...)
}

// Resume continues all processes and waits until all nodes accept writes.
func (c *Cluster) Resume() error {
	var errs []error
	for _, each := range c.all() {
		errs = append(errs, each.process.Resume())
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return c.awaitServing()
}

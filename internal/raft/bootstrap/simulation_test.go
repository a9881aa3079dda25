package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/kithtest/memdisk"
)

// simulation is a number of nodes that bootstrap a cluster in virtual time, with faults of the network
// and of disks. It checks what must always hold.
type simulation struct {
	t   *testing.T
	log *slog.Logger

	mu    sync.Mutex // guards the fields below, and some of each node
	rng   *rand.Rand
	nodes map[string]*node
	net   conditions
	// records contains every record that was committed on any node.
	records map[string]*Record
	several bool // several records may be committed
	// counted are the members, with their records and directories, whose votes and
	// acknowledgements may have been counted: a majority were members when they were.
	counted   map[memberKey]string
	overrides bool     // operators set overrides
	lists     [][]Peer // that nodes receive
	// admitted are the Raft IDs of members that joined later, by record and directory.
	admitted map[admission]uint64
	faults   []string
}

// memberKey identifies a member of a cluster.
type memberKey struct {
	record string
	raftID uint64
}

type admission struct{ record, directory string }

// conditions are the faults of the network.
type conditions struct {
	delay time.Duration // at most
	loss  float64       // of a request, and of a response
	twice float64       // requests that arrive again, later
}

// node is a machine that runs one process.
type node struct {
	simulation *simulation
	name       string
	list       []Peer
	override   []string
	damaged    bool // the test has damaged the identity

	// Guarded by simulation.mu:
	disk     *memdisk.Disk
	process  *process // nil while none runs
	cut      bool
	identity Identity // the last one seen in this directory
}

// process is one run of a node.
type process struct {
	bootstrapper *Bootstrapper
	ctx          context.Context
	cancel       context.CancelFunc
	done         chan struct{}
	id           Identity // when done
	err          error
}

func peersOf(names ...string) []Peer {
	var list []Peer
	for i, name := range names {
		list = append(list, Peer{PID: uint32(i + 1), Name: name})
	}
	return list
}

func newSimulation(t *testing.T, seed uint64, list []Peer) *simulation {
	w := &simulation{
		t: t, log: slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn + 1})),
		rng:      rand.New(rand.NewPCG(seed, 7)),
		nodes:    make(map[string]*node),
		records:  make(map[string]*Record),
		counted:  make(map[memberKey]string),
		admitted: make(map[admission]uint64),
	}
	for _, p := range list {
		w.add(p.Name, list)
	}
	return w
}

func (w *simulation) add(name string, list []Peer) *node {
	n := &node{simulation: w, name: name, list: list, disk: freshDisk()}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.nodes[name] = n
	return n
}

const stateDir = "/state"

func freshDisk() *memdisk.Disk {
	d := memdisk.New()
	d.Mount().MkdirAll(stateDir)
	return d
}

func (w *simulation) all() []*node {
	w.mu.Lock()
	defer w.mu.Unlock()
	var all []*node
	for _, name := range slices.Sorted(maps.Keys(w.nodes)) {
		all = append(all, w.nodes[name])
	}
	return all
}

// start starts a process unless one runs.
func (n *node) start() {
	w := n.simulation
	w.mu.Lock()
	if n.process != nil {
		w.mu.Unlock()
		return
	}
	l := &process{done: make(chan struct{})}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	n.process = l
	mount, list, override := n.disk.Mount(), n.list, n.override
	w.mu.Unlock()
	go func() {
		defer close(l.done)
		l.id, l.err = n.run(l, mount, list, override)
	}()
}

func (n *node) run(l *process, mount disk.FS, list []Peer, override []string) (Identity, error) {
	w := n.simulation
	f, err := New(Config{
		Name: n.name, Peers: list, Override: override, Store: InDirectory(mount, stateDir, "wal"),
		Ask: func(ctx context.Context, to string, q []byte) ([]byte, error) {
			return w.deliver(ctx, l, n.name, to, q)
		},
		Admit: func(_ context.Context, name string, _ uint32, directory string) (uint64, error) {
			return w.admit(n.name, name, directory)
		},
		Log: w.log.With("node", n.name),
	})
	if err != nil {
		return Identity{}, err
	}
	w.mu.Lock()
	l.bootstrapper = f
	w.mu.Unlock()
	w.observe(n, f.Identity())
	id, err := f.Run(l.ctx)
	if err == nil {
		w.observe(n, id)
	}
	return id, err
}

// admit does what the replicated state does for Config.Admit.
func (w *simulation) admit(by, name, directory string) (uint64, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	rec := w.nodes[by].identity.Record
	running := slices.DeleteFunc(w.votersLocked(rec), func(n *node) bool { return n.process == nil })
	if rec == nil || len(running) <= len(rec.Members)/2 {
		return 0, errors.New("no majority")
	}
	if !newPlan(w.nodes[by].list, nil).lists(name) {
		return 0, ErrNotMember
	}
	id := admitTo(w.admitted, rec, directory)
	if w.rng.Float64() < w.net.loss {
		return 0, errors.New("no leader")
	}
	return id, nil
}

// admitTo returns the Raft ID of the member with this directory, as the replicated state does.
func admitTo(admitted map[admission]uint64, rec *Record, directory string) uint64 {
	for _, m := range rec.Members {
		if m.Directory == directory {
			return m.RaftID
		}
	}
	key := admission{rec.Hash, directory}
	if admitted[key] == 0 {
		admitted[key] = uint64(100 + len(admitted))
	}
	return admitted[key]
}

var errRefused, errReset = errors.New("connection refused"), errors.New("connection reset")

// deliver passes on a request and its response, subject to the conditions.
func (w *simulation) deliver(ctx context.Context, from *process, sender, to string, q []byte) ([]byte, error) {
	w.mu.Lock()
	n := w.nodes[to]
	if n == nil {
		w.mu.Unlock()
		return nil, errors.New("no such peer")
	}
	there, back, again := w.delay(), w.delay(), w.delay()
	var l *process
	if n.process != nil && n.process.bootstrapper != nil {
		l = n.process
	}
	cut := n.cut || w.nodes[sender].cut
	lostThere, lostBack, twice := w.rng.Float64() < w.net.loss, w.rng.Float64() < w.net.loss, w.rng.Float64() < w.net.twice
	w.mu.Unlock()
	if l == nil && !cut {
		return nil, errRefused
	}
	if cut || lostThere {
		<-ctx.Done()
		return nil, context.Cause(ctx)
	}
	if err := sleep(ctx, there); err != nil && !twice {
		return nil, err
	}
	answer := make(chan []byte, 1)
	go func() { // the request outlives its sender, but not its receiver
		if twice {
			defer func() {
				if sleep(l.ctx, again) == nil {
					l.bootstrapper.Answer(l.ctx, sender, q)
				}
			}()
		}
		a := l.bootstrapper.Answer(l.ctx, sender, q)
		if l.ctx.Err() == nil && !lostBack {
			answer <- a
		}
	}()
	select {
	case a := <-answer:
		return a, sleep(ctx, back)
	case <-l.ctx.Done():
		return nil, errReset
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

func (w *simulation) delay() time.Duration {
	if w.net.delay == 0 {
		return 0
	}
	d := time.Duration(w.rng.Int64N(int64(w.net.delay)))
	if w.rng.IntN(4) > 0 {
		d /= 10
	}
	return d
}

func sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// bootstrapper returns that of the running process, or nil.
func (n *node) bootstrapper() *Bootstrapper {
	n.simulation.mu.Lock()
	defer n.simulation.mu.Unlock()
	if n.process == nil {
		return nil
	}
	return n.process.bootstrapper
}

// stop kills the process, or cuts the power of its machine.
func (n *node) stop(power bool) {
	w := n.simulation
	w.mu.Lock()
	l, d := n.process, n.disk
	seed := w.rng.Uint64()
	w.mu.Unlock()
	if power {
		d.Crash(rand.New(rand.NewPCG(seed, 1)))
	} else {
		d.Kill()
	}
	if l == nil {
		return
	}
	l.cancel()
	<-l.done
	w.mu.Lock()
	n.process = nil
	w.mu.Unlock()
	n.checkDisk()
}

// checkDisk checks that the identity on disk can be read.
func (n *node) checkDisk() {
	w := n.simulation
	w.mu.Lock()
	d := n.disk.Clone()
	w.mu.Unlock()
	if _, _, err := InDirectory(d.Mount(), stateDir, "wal").Load(); err != nil && !n.damaged {
		w.fault("%s: after a crash: %v", n.name, err)
	}
}

// forget makes a member lose its state while it runs.
func (n *node) forget(cause error) {
	w := n.simulation
	w.mu.Lock()
	old := n.process
	l := &process{bootstrapper: old.bootstrapper, ctx: old.ctx, cancel: old.cancel, done: make(chan struct{})}
	n.process, n.identity = l, Identity{}
	w.mu.Unlock()
	<-old.done
	l.bootstrapper.Forget(l.ctx, cause)
	go func() {
		defer close(l.done)
		if l.id, l.err = l.bootstrapper.Run(l.ctx); l.err == nil {
			w.observe(n, l.id)
		}
	}()
}

// wipe replaces the disk of a node that does not run.
func (n *node) wipe() {
	w := n.simulation
	w.mu.Lock()
	defer w.mu.Unlock()
	n.disk = freshDisk()
	n.identity = Identity{}
}

func (w *simulation) fault(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.faults = append(w.faults, fmt.Sprintf(format, args...))
}

// observe checks what must hold whenever a node is seen with an identity.
func (w *simulation) observe(n *node, id Identity) {
	w.mu.Lock()
	defer w.mu.Unlock()
	old := n.identity
	n.identity = id
	report := func(format string, args ...any) {
		w.faults = append(w.faults, n.name+": "+fmt.Sprintf(format, args...))
	}
	if old.Directory != "" && old.Directory == id.Directory {
		switch {
		case old.Record != nil && !old.Record.Same(id.Record):
			report("became a member of %s and is in %v", old.Record.ClusterID, id.Record)
		case old.Promise != nil && !old.Promise.Same(id.Promise) && !old.Promise.Same(id.Record):
			report("broke its promise of %s", old.Promise.ClusterID)
		}
	}
	if id.Record == nil {
		return
	}
	w.records[id.Record.Hash] = id.Record
	if d := w.counted[memberKey{id.Record.Hash, id.RaftID}]; d != "" && d != id.Directory {
		report("returned as member %d with directory %s, after votes of directory %s were counted", id.RaftID, id.Directory, d)
	}
	if members := w.votersLocked(id.Record); len(members) > len(id.Record.Members)/2 {
		for _, b := range members {
			w.counted[memberKey{id.Record.Hash, b.identity.RaftID}] = b.identity.Directory
		}
	}
}

// votersLocked returns the nodes that are first members of rec.
func (w *simulation) votersLocked(rec *Record) []*node {
	var members []*node
	if rec == nil {
		return nil
	}
	for _, n := range w.nodes {
		if n.identity.Record.Same(rec) && n.identity.RaftID <= uint64(len(rec.Members)) {
			members = append(members, n)
		}
	}
	return members
}

// settle ends all faults, starts all nodes, and waits until each has reached its final state or the
// limit has passed.
func (w *simulation) settle(limit time.Duration) {
	w.mu.Lock()
	w.net = conditions{}
	for _, n := range w.nodes {
		n.cut = false
		n.disk.OnOp(nil)
	}
	w.mu.Unlock()
	deadline := time.Now().Add(limit)
	for time.Now().Before(deadline) {
		waiting := false
		for _, n := range w.all() {
			n.revive()
			waiting = waiting || !n.finished()
		}
		if !waiting {
			return
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// revive starts a process unless one runs that has not failed.
func (n *node) revive() {
	w := n.simulation
	w.mu.Lock()
	l := n.process
	w.mu.Unlock()
	if l != nil {
		select {
		case <-l.done:
			if l.err == nil {
				return // it is a member, and answers requests
			}
			n.stop(false)
		default:
			return
		}
	}
	n.start()
}

// finished reports whether the node has reached a final state: member or not a member.
func (n *node) finished() bool {
	w := n.simulation
	w.mu.Lock()
	l := n.process
	w.mu.Unlock()
	if l == nil {
		return false
	}
	select {
	case <-l.done:
		return true
	default:
	}
	f := n.bootstrapper()
	return f != nil && f.State().Phase == NotMember
}

// end stops all nodes and reports the faults.
func (w *simulation) end() {
	for _, n := range w.all() {
		n.stop(false)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.records) > 1 && !w.several {
		w.faults = append(w.faults, fmt.Sprintf("%d records were committed", len(w.records)))
	}
	for _, fault := range w.faults {
		w.t.Error(fault)
	}
}

// states describes all nodes, for error messages.
func (w *simulation) states() string {
	text := ""
	for _, n := range w.all() {
		text += "\n  " + n.name + ": " + w.state(n.name).String()
	}
	return text
}

// newRand returns a new random source, for other goroutines.
func (w *simulation) newRand() *rand.Rand {
	w.mu.Lock()
	defer w.mu.Unlock()
	return rand.New(rand.NewPCG(w.rng.Uint64(), 3))
}

// state returns the state of the named node.
func (w *simulation) state(name string) State {
	w.mu.Lock()
	n := w.nodes[name]
	w.mu.Unlock()
	if f := n.bootstrapper(); f != nil {
		return f.State()
	}
	return State{Phase: "down"}
}

// expectAll checks that each node is in one of the phases, and at least one in the first.
func (w *simulation) expectAll(phases ...Phase) {
	w.t.Helper()
	some := false
	for _, n := range w.all() {
		phase := w.state(n.name).Phase
		some = some || phase == phases[0]
		if !slices.Contains(phases, phase) {
			w.t.Errorf("%s is %s, want one of %v%s", n.name, phase, phases, w.states())
			return
		}
	}
	if !some {
		w.t.Errorf("no node is %s%s", phases[0], w.states())
	}
}

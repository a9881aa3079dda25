package operator_test

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/node/host"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memdisk"
	"github.com/kith-go/kith/peers"
)

const (
	messagePort = 6000
	// restartDelay and stopTimeout are those of the service manager.
	restartDelay = time.Second
	stopTimeout  = 30 * time.Second
)

// machine is a host with a disk, and a service that runs a node.
type machine struct {
	name     string
	addr     netip.Addr
	hostName string // "" if it is listed by its address
	zone     string // "" without one
	disk     *memdisk.Disk
	dir      string        // the state directory, on disk
	sync     time.Duration // how long an fsync of the log takes, also on a new disk

	file       string       // the path of the peers file, "" without one
	original   *peers.Peers // the file that a rebuilt machine gets, nil if it gets none
	join       string
	writePeers bool
	expects    bool // it has Expect and NoBootstrap, in a cluster that was formed without Expect
	observer   bool

	enabled   bool      // the service manager starts the process when it does not run
	notBefore time.Time // of the next start
	process   *process  // nil if none runs
	lastError error     // why the last process ended by itself
	copy      *diskCopy // an earlier state of the disk, or nil
}

func (m *machine) String() string { return m.name }

// node returns the machine's node, or nil if it does not run or is still starting.
func (m *machine) node() *kith.Node {
	if m.process == nil {
		return nil
	}
	return m.process.node.Load()
}

func (m *machine) controlAddr() string {
	return fmt.Sprint(m.host(), ":", messagePort+1000)
}

// process is one run of a node and its program.
type process struct {
	node    atomic.Pointer[kith.Node] // nil until Start has returned
	program *program
	cancel  context.CancelFunc
	done    chan struct{}
	err     error // valid when done is closed
}

// simulate returns the hardware of a machine, for one process.
func (o *operator) simulate(m *machine) *kith.Simulation {
	if sync := m.sync; sync > 0 {
		m.disk.OnOp(func(op memdisk.Op) error {
			if op.Kind == memdisk.Sync && filepath.Ext(op.Path) == ".wal" {
				time.Sleep(sync)
			}
			return nil
		})
	}

	h := host.Simulate(m.disk.Mount(), m.addr)
	h.SnapshotBytes = o.snapshotBytes
	if o.server != nil {
		h.SyncClient = &http.Client{Transport: o.server}
	}
	return kith.NewSimulation(h)
}

// newIdentity returns a name and an address that were never used.
func (o *operator) newIdentity() (string, netip.Addr) {
	o.hosts++
	return kithtest.Names(o.hosts)[o.hosts-1], netip.AddrFrom4([4]byte{10, 0, 0, byte(o.hosts)})
}

// newMachine returns an empty machine that is switched off.
func (o *operator) newMachine() *machine {
	name, addr := o.newIdentity()
	home := filepath.Join(o.dir, name)
	o.must(os.Mkdir(home, 0o700))

	m := &machine{
		name:       name,
		addr:       addr,
		zone:       o.zoneOfHost(o.hosts),
		disk:       memdisk.New(),
		dir:        filepath.Join(home, "state"),
		writePeers: o.writePeers,
	}
	if o.hostNames {
		m.hostName = name + "." + service
	}
	if o.sync > 0 && (o.seed+uint64(o.hosts))%uint64(o.slowShare) == 0 {
		m.sync = o.sync
	}
	m.file = m.defaultFile()
	o.all = append(o.all, m)
	return m
}

func (m *machine) defaultFile() string { return filepath.Join(filepath.Dir(m.dir), "peers.json") }

// start is systemctl start. It does not wait.
func (o *operator) start(machines ...*machine) {
	for _, m := range machines {
		o.journal.step("start %s", m)
		m.enabled, m.notBefore = true, time.Time{}
	}
	o.supervise()
}

// startOneByOne starts the machines in any order, within some seconds.
func (o *operator) startOneByOne(machines []*machine) {
	for _, m := range shuffled(o.dice, machines) {
		o.start(m)
		o.wait(o.dice.upTo(time.Second))
	}
}

// supervise does the work of the service managers.
func (o *operator) supervise() {
	o.publishService()
	for _, m := range o.all {
		if p := m.process; p != nil && isClosed(p.done) {
			m.process, m.lastError, m.notBefore = nil, p.err, time.Now().Add(restartDelay)
		}
		if m.process == nil && m.enabled && !time.Now().Before(m.notBefore) {
			o.spawn(m)
		}
	}
}

func (o *operator) spawn(m *machine) {
	host := o.network.Host(m.addr)
	host.PowerOn()
	host.Start()
	if m.hostName != "" {
		o.network.SetName(m.hostName, m.addr)
	}

	cfg := kith.Config{
		Name:         m.name,
		Zone:         m.zone,
		Key:          o.key,
		Insecure:     !o.encrypted,
		Dir:          m.dir,
		PeersPath:    m.file,
		Join:         m.join,
		Expect:       o.expect,
		WritePeers:   m.writePeers,
		ReplaceAfter: o.replaceAfter,
		ForgetAfter:  o.forgetAfter,
		Messages:     kith.Messages{Off: true},
		Network:      host,
		Simulation:   o.simulate(m),
		Logger:       o.journal.logger(m.name),
	}
	cfg.Standalone = !o.formed // the first list may have one entry
	if m.join != "" && !m.observer {
		cfg.Advertise = m.hostName
		if m.expects {
			cfg.Expect = 1
			forbidBootstrap(&cfg)
		}
	}
	if m.observer {
		cfg.Observer, cfg.Dir, cfg.WritePeers, cfg.JoinPort = true, "", false, messagePort
	} else if o.noBootstrap && o.formed {
		forbidBootstrap(&cfg)
	}

	ctx, cancel := context.WithCancel(context.Background())
	p := &process{program: o.cluster.newProgram(m.name, o.seed), cancel: cancel, done: make(chan struct{})}
	m.process, m.lastError = p, nil

	go func() {
		defer close(p.done)
		defer cancel()

		node, err := kith.Start(ctx, cfg)
		if err != nil {
			p.err = err
			cfg.Logger.Error("the process ends", "error", err)
			return
		}

		defer context.AfterFunc(node.Context(), cancel)()
		p.node.Store(node)
		p.program.run(ctx, node)
		p.err = context.Cause(node.Context())
		node.Close()
	}()
}

// ending is a way in which a process ends without warning.
type ending string

const (
	kill     ending = "SIGKILL"
	powerOff ending = "power loss"
)

var endings = []ending{kill, powerOff}

// crash ends the processes of these machines at the same moment.
func (o *operator) crash(how ending, machines ...*machine) {
	machines = slices.DeleteFunc(slices.Clone(machines), func(m *machine) bool { return m.process == nil })
	for _, m := range machines {
		m.process.program.stopped()
		if how == powerOff {
			o.network.Host(m.addr).PowerOff()
			m.disk.Crash(o.faultDice.Rand)
		} else {
			o.network.Host(m.addr).Kill()
			m.disk.Kill()
		}
		m.process.cancel()
	}

	for _, m := range machines {
		<-m.process.done
		m.process = nil
	}
}

// halt ends the processes without warning, and keeps them down.
func (o *operator) halt(machines ...*machine) {
	how := pick(o.dice, endings)
	o.journal.step("stop %v by %s", machines, how)
	for _, m := range machines {
		m.enabled = false
	}
	o.crash(how, machines...)
}

// stop is systemctl stop. It returns when the process has ended.
func (o *operator) stop(m *machine) {
	o.journal.step("stop %s", m)
	o.stopWith(m, leave)
}

// stopWith ends the process of m by a call of end, and returns whether that has succeeded.
func (o *operator) stopWith(m *machine, end func(context.Context, *kith.Node) error) bool {
	m.enabled = false
	node := m.node()
	if node == nil {
		o.crash(kill, m)
		return false
	}

	err := o.call(stopTimeout, func(ctx context.Context) error { return end(ctx, node) })
	if err != nil {
		o.journal.step("%s has stopped with an error: %v", m, err)
	}
	o.crash(kill, m)
	return err == nil
}

// stopSomehow ends the process of m in order or without warning.
func (o *operator) stopSomehow(m *machine) {
	if o.dice.oneIn(2) {
		o.stop(m)
	} else {
		o.halt(m)
	}
}

// stopAll ends all processes.
func (o *operator) stopAll() {
	defer o.stopObservers()
	if o.dice.oneIn(2) {
		o.halt(o.machines...)
		return
	}
	for _, m := range shuffled(o.dice, o.machines) {
		if m.enabled {
			o.stop(m)
		}
	}
}

// switchOff takes a stopped machine out of service for good.
func (o *operator) switchOff(m *machine) {
	o.machines = without(o.machines, m)
	o.loseLists()
	m.join = "" // a start with Join would add it again
	if o.dice.oneIn(2) {
		o.network.Host(m.addr).PowerOff()
	}
}

// describe returns what kith status shows on each machine.
func (o *operator) describe() string {
	var text string
	for _, m := range slices.Concat(o.machines, o.observers) {
		node := m.node()
		if node == nil {
			text += fmt.Sprintf("%s does not run: %v\n", m, m.lastError)
			continue
		}

		s := node.Status()
		c := s.Consensus
		var members []string
		for _, member := range c.Members {
			members = append(members, fmt.Sprintf("%s#%d(voter=%v)", member.Name, member.RaftID, member.Voter))
		}
		text += fmt.Sprintf("%s#%d is %s in cluster %.8s, term %d, revision %d, members %v, list %v, file %v\n",
			m, c.RaftID, c.State, c.ClusterID, c.Term, c.Revision, members, names(node.Peers()), names(m.readFile()))
		for _, problem := range slices.Concat(s.Problems, c.Pending, c.Waiting) {
			text += "    " + problem + "\n"
		}
	}
	return text
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

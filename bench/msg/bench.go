package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/kith-go/kith/bench/harness"
)

// allSystems lists the systems in the order in which they are measured.
var allSystems = []string{"kith", "zmq", "libzmq", "nats", "grpc", "tcp"}

// The server processes of each system, in the order in which they are started: those that reply to
// requests, and those that subscribe.
var (
	requestKinds = map[string][]string{
		"kith": {"kith"}, "zmq": {"zmq"}, "libzmq": {"libzmq"}, "nats": {"nats", "nats-echo"}, "grpc": {"grpc"}, "tcp": {"tcp"},
	}
	publishKinds = map[string][]string{"kith": {"kith-subscribers"}, "zmq": {"zmq-subscribers"}, "nats": {"nats", "nats-subscribers"}}
)

// needsLibzmq reports whether a system, or a kind of its processes, needs libzmq.
func needsLibzmq(name string) bool {
	return strings.HasPrefix(name, "zmq") || strings.HasPrefix(name, "libzmq") || name == binarySystem
}

// bench is one run of the benchmark.
type bench struct {
	*options
	supervisor *harness.Supervisor
	report     *harness.Report
	secrets    string // directory
	systems    []*harness.System
	acks       map[*harness.Cluster]int // ports of the acks of clusters that publish
}

func (b *bench) run(w io.Writer) error {
	software := []string{
		"nats-server " + harness.ModuleVersion("github.com/nats-io/nats-server/v2"),
		"grpc " + harness.ModuleVersion("google.golang.org/grpc"),
	}
	if slices.ContainsFunc(b.Systems, needsLibzmq) {
		if !haveLibzmq && b.cgo == "" {
			return errors.New("zmq and libzmq need cgo: set -cgo, or leave them out of -systems")
		}
		version, err := exec.Command("pkg-config", "--modversion", "libzmq").Output()
		if err != nil {
			return fmt.Errorf("version of libzmq: %w", err)
		}
		software = append(software, "libzmq "+strings.TrimSpace(string(version)))
	}

	what := fmt.Sprintf(`each system: a client and a server process on loopback, and for NATS a third process between them;
bodies of 128 bytes unless stated otherwise; %d connection(s) for all callers of NATS and gRPC, one for each caller of tcp;
%v measured after %v of warm-up, median of %d rounds; other systems are paused meanwhile`,
		b.Conns, b.Window, b.Warmup, b.Rounds)
	if err := harness.Describe(w, b.Dir, software, what); err != nil {
		return err
	}
	// Print the results even if a later measurement has failed.
	return errors.Join(b.measure(), b.report.Print(w))
}

func (b *bench) measure() error {
	for _, system := range b.Systems {
		b.systems = append(b.systems, &harness.System{Name: system})
	}
	for _, r := range grid(b.options) {
		if err := b.measureRow(r); err != nil {
			return err
		}
	}
	if err := b.measureFailures(); err != nil {
		return err
	}
	return b.measureManyPeers()
}

func (b *bench) system(system string) *harness.System {
	i := slices.IndexFunc(b.systems, func(c *harness.System) bool { return c.Name == system })
	if i < 0 {
		return nil
	}
	return b.systems[i]
}

// measureRow starts the processes that a group of cases needs, and measures it.
func (b *bench) measureRow(r caseGroup) error {
	cases := make(map[*harness.System][]harness.Case)
	for _, sys := range b.systems {
		for _, n := range r.callers {
			m := harness.Case{System: sys, Op: r.op, Variant: r.at, Callers: n}
			if b.wanted(m) && kindsFor(m) != nil {
				cases[sys] = append(cases[sys], m)
			}
		}
	}
	for _, sys := range b.systems {
		if len(cases[sys]) == 0 {
			continue
		}
		secrets := ""
		if r.at == encrypted {
			secrets = b.secrets
		}
		c, err := b.start(sys.Name, kindsFor(cases[sys][0]), secrets)
		if err != nil {
			return err
		}
		defer b.stop(c)
		sys.Cluster = c
		if err := c.Pause(); err != nil {
			return err
		}
	}
	return b.report.MeasureRounds(b.Rounds, b.systems, func(sys *harness.System) []harness.Case { return cases[sys] }, b.sample)
}

// kindsFor returns the kinds of the servers and, last, of the load generator. It returns nil if the
// system lacks the operation.
func kindsFor(m harness.Case) []string {
	switch system := m.System.Name; m.Op {
	case socketRequests, socketPublications:
		return socketKinds[m.Op][system]
	case publications:
		return withLoad(system, publishKinds[system])
	default:
		return withLoad(system, requestKinds[system])
	}
}

// withLoad appends the usual load generator of a system to its servers, if there are any.
func withLoad(system string, servers []string) []string {
	if servers == nil {
		return nil
	}
	return append(slices.Clone(servers), system+"-load")
}

// start starts the processes of a system and waits until they are ready. The directory of the first
// member contains the secrets, if the system encrypts.
func (b *bench) start(system string, kinds []string, secrets string) (*harness.Cluster, error) {
	c := &harness.Cluster{System: system}
	s := harness.Spec{Members: []harness.Member{{Dir: secrets}}, Conns: b.Conns, Profile: b.Profile}
	var serverAddrs []address
	for _, kind := range kinds[:len(kinds)-1] {
		child, found, err := b.child(kind, s)
		if child != nil {
			c.Servers = append(c.Servers, child)
		}
		if err != nil {
			b.stop(c)
			return nil, err
		}
		serverAddrs = append(serverAddrs, found...)
		for _, p := range found {
			s.Members = append(s.Members, harness.Member{Name: p.Name, Client: p.Port})
			if p.Name == acksName {
				b.acks[c] = p.Port
			}
		}
	}
	var (
		clientAddrs []address
		err         error
	)
	if c.LoadGenerator, clientAddrs, err = b.child(kinds[len(kinds)-1], s); err == nil {
		err = b.connect(c, clientAddrs, serverAddrs)
	}
	if err == nil {
		err = c.Resume()
	}
	if err != nil {
		b.stop(c)
		return nil, err
	}
	return c, nil
}

// child starts a process and returns the addresses on which it listens.
func (b *bench) child(kind string, s harness.Spec) (child *harness.Child, found []address, err error) {
	s.Kind = kind
	if needsLibzmq(kind) && b.cgo != "" {
		child, err = b.supervisor.StartProgram(b.cgo, kind, s)
	} else {
		child, err = b.supervisor.Start(kind, s)
	}
	if err != nil {
		return nil, nil, err
	}

	if err = child.Ready(harness.StartTimeout); err == nil {
		err = child.Call(harness.CallTimeout, "addresses", addressesJob{}, &found)
	}
	return child, found, err
}

// connect connects both sides at the same time, because each waits for the other.
func (b *bench) connect(c *harness.Cluster, clientAddrs, serverAddrs []address) error {
	var (
		wg   sync.WaitGroup
		errs = make([]error, len(c.Servers)+1)
	)
	for i, server := range c.Servers {
		wg.Go(func() { errs[i] = server.Call(2*harness.StartTimeout, "connect", connectJob{clientAddrs}, nil) })
	}
	errs[len(c.Servers)] = c.LoadGenerator.Call(2*harness.StartTimeout, "connect", connectJob{serverAddrs}, nil)
	wg.Wait()
	return errors.Join(errs...)
}

// stop kills the processes.
func (b *bench) stop(c *harness.Cluster) {
	delete(b.acks, c)
	for _, each := range append(slices.Clone(c.Servers), c.LoadGenerator) {
		if each != nil {
			b.supervisor.Kill(each)
		}
	}
}

// sample measures one case, and profiles the servers if profiles are enabled.
func (b *bench) sample(m harness.Case) (*harness.Sample, error) {
	loop := harness.Loop{Callers: m.Callers, Warmup: b.Warmup, Window: b.Window, PIDs: m.System.PIDs()}
	limit := b.Warmup + b.Window + 2*harness.DrainTimeout
	var (
		s    harness.Sample
		wg   sync.WaitGroup
		errs = make([]error, len(m.System.Cluster.Servers)+1)
	)
	if b.Profile != "" {
		for i, server := range m.System.Cluster.Servers {
			wg.Go(func() { errs[i] = server.Call(limit, "profile", &profileJob{loop, profileName(m)}, nil) })
		}
	}
	ask, job := "load", any(&loadJob{loop, sizes[m.Op], profileName(m)})
	if isPublishing(m.Op) {
		ask, job = "publish", &publishJob{loop, sizes[m.Op], b.acks[m.System.Cluster], profileName(m)}
	}
	errs[len(errs)-1] = m.System.Cluster.LoadGenerator.Call(limit, ask, job, &s)
	wg.Wait()
	return &s, errors.Join(errs...)
}

// run measures what args select and prints the results.
func run(ctx context.Context, args []string) error {
	o, err := parse(args)
	if err != nil {
		return err
	}
	return o.Run(ctx, "msg", func(dir string, f *harness.Supervisor) error {
		b := &bench{options: o, supervisor: f, report: harness.NewReport(rateName), secrets: filepath.Join(dir, "secrets"),
			acks: make(map[*harness.Cluster]int)}
		b.report.PerRival = true
		if err := os.Mkdir(b.secrets, 0o700); err != nil {
			return err
		}
		if err := makeSecrets(b.secrets); err != nil {
			return err
		}
		return b.run(os.Stdout)
	})
}

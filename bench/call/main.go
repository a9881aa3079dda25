package main

import (
	"context"
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"

	"github.com/kith-go/kith/bench/harness"
)

//go:embed clients.py
var clients []byte

func main() { harness.Main("call", registry.Main, run) }

// The operations, and the systems that each compares.
const (
	throughRedis = "calls through Redis"
	direct       = "direct calls"
	toLeader     = "calls to the leader"
)

var systemsOf = map[string][]harness.System{
	throughRedis: {{Name: "kith"}, {Name: "kith", Path: withCerbas}, {Name: "celery"}},
	direct:       {{Name: "kith"}, {Name: "nats"}},
	toLeader:     {{Name: "kith"}, {Name: "nats"}},
}

// withCerbas distinguishes calls with Cerbas's own client from those with kith's.
const withCerbas = " with Cerbas's client"

// bench is one run of the benchmark.
type bench struct {
	*harness.Options
	dir        string
	python     string // with redis-py; "" if Celery is missing
	supervisor *harness.Supervisor
	report     *harness.Report
}

func run(ctx context.Context, args []string) error {
	o, err := harness.Parse(flag.NewFlagSet("call", flag.ContinueOnError), harness.Defaults{
		Systems: []string{"kith", "celery", "nats"}, Conns: 1, KillTarget: "nothing",
		Quick: map[string]string{"time": "500ms", "rounds": "1"}, QuickHelp: "unless set, -time 500ms and -rounds 1",
	}, args)
	if err != nil {
		return err
	}
	return o.Run(ctx, "call", func(dir string, s *harness.Supervisor) error {
		b := &bench{Options: o, dir: dir, supervisor: s, report: harness.NewReport(rateName)}
		b.report.PerRival = true
		for _, python := range []string{"python3", "/usr/bin/python3"} {
			if exec.Command(python, "-c", "import celery, redis").Run() == nil {
				b.python = python
			}
		}
		if b.python == "" {
			harness.Progress("Celery is missing; to measure calls through Redis: apt-get install python3-celery python3-redis")
		}
		kithClient, err := os.ReadFile(filepath.FromSlash("../examples/redis-client/client.py"))
		if err != nil {
			return err
		}
		for name, text := range map[string][]byte{"clients.py": clients, "client.py": kithClient} {
			if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
				return err
			}
		}
		software := []string{"nats-server " + harness.ModuleVersion("github.com/nats-io/nats-server/v2")}
		if b.python != "" {
			version, err := exec.Command(b.python, "-c", "import celery; print(celery.__version__, end='')").Output()
			if err != nil {
				return fmt.Errorf("version of Celery: %w", err)
			}
			software = append(software, "Celery "+string(version))
		}
		if err := harness.Describe(os.Stdout, dir, software, "see the documentation of bench/call"); err != nil {
			return err
		}
		return errors.Join(b.measure(throughRedis), b.measure(direct), b.measure(toLeader), b.report.Print(os.Stdout))
	})
}

func rateName(m harness.Case, path string) string {
	return fmt.Sprintf("%s%s c=%d", m.Op, path, m.Callers)
}

// measure compares the systems that support an operation.
func (b *bench) measure(op string) error {
	var systems []*harness.System
	cases := make(map[*harness.System][]harness.Case)
	for _, system := range systemsOf[op] {
		sys := &system
		if !slices.Contains(b.Systems, sys.Name) {
			continue
		}
		for _, callers := range []int{1, 16, 64} {
			m := harness.Case{System: sys, Op: op, Callers: callers}
			if b.Only == nil || b.Only.MatchString(rateName(m, sys.Path)) {
				cases[sys] = append(cases[sys], m)
			}
		}
		if len(cases[sys]) == 0 || op == throughRedis && b.python == "" {
			continue
		}
		var err error
		if sys.Cluster, err = b.start(op, sys); err != nil {
			return err
		}
		defer b.stop(sys.Cluster)
		if err := sys.Cluster.Pause(); err != nil {
			return err
		}
		systems = append(systems, sys)
	}
	return b.report.MeasureRounds(b.Rounds, systems, func(sys *harness.System) []harness.Case { return cases[sys] }, b.sample)
}

// start starts the processes of a system and waits until they answer.
func (b *bench) start(op string, sys *harness.System) (c *harness.Cluster, err error) {
	ports, err := harness.FreePorts(4)
	if err != nil {
		return nil, err
	}
	s := harness.Spec{Conns: b.Conns, Members: []harness.Member{
		{Name: "alpha", Client: ports[0], Peer: ports[1]}, {Name: "bravo", Client: ports[2], Peer: ports[3]},
	}}
	system := sys.Name
	c = &harness.Cluster{System: system}
	defer func() {
		if err != nil {
			b.stop(c)
		}
	}()
	add := func(child *harness.Child, failed error) {
		if child != nil {
			c.Servers = append(c.Servers, child)
		}
		err = errors.Join(err, failed)
	}
	load, client := system+"-load", system
	if op == throughRedis {
		if sys.Path == withCerbas {
			client = "cerbas"
		}
		// Redis uses a port of bravo, which does not exist. Its URL is passed on as the name of a member.
		server := fmt.Sprintf("redis://127.0.0.1:%d/1", ports[2])
		s.Members = []harness.Member{s.Members[0], {Name: server, Dir: b.dir}, {Name: b.python}, {Name: client}}
		add(b.supervisor.StartCommand("redis", exec.Command("redis-server", "--port", fmt.Sprint(ports[2]), "--bind", "127.0.0.1", "--save", "", "--dir", b.dir)))
		load = "python"
	}
	switch {
	case op == throughRedis && system == "celery":
		worker := exec.Command(b.python, "-m", "celery", "-A", "clients", "worker", "--concurrency", fmt.Sprint(runtime.NumCPU()), "--loglevel", "WARNING")
		worker.Dir, worker.Env = b.dir, append(os.Environ(), "REDIS_URL="+s.Members[1].Name, "PYTHONDONTWRITEBYTECODE=1")
		add(b.supervisor.StartCommand("celery", worker))
	case op == throughRedis:
		s.Kind = "gateway"
		add(b.supervisor.Start(s.Kind, s))
	default:
		s.Kind = system
		add(b.supervisor.Start(s.Kind, s))
	}
	if err != nil {
		return nil, err
	}
	for _, child := range c.Servers {
		if err = child.Ready(harness.StartTimeout); err != nil {
			return nil, err
		}
	}
	s.Kind, s.Node = load, 1
	if c.LoadGenerator, err = b.supervisor.Start(load, s); err != nil {
		return nil, err
	}
	if err = c.LoadGenerator.Ready(harness.StartTimeout); err != nil {
		return nil, err
	}
	err = c.Resume() // waits until a call succeeds
	return c, err
}

func (b *bench) stop(c *harness.Cluster) {
	for _, child := range append(c.Servers, c.LoadGenerator) {
		if child != nil {
			b.supervisor.Kill(child)
		}
	}
}

func (b *bench) sample(m harness.Case) (*harness.Sample, error) {
	job := loadJob{harness.Loop{Callers: m.Callers, Warmup: b.Warmup, Window: b.Window}, m.Op == toLeader}
	if m.Op != throughRedis {
		job.PIDs = m.System.PIDs()
	}
	var s harness.Sample
	err := m.System.Cluster.LoadGenerator.Call(b.Warmup+b.Window+2*harness.StartTimeout, "load", &job, &s)
	return &s, err
}

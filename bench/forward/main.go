package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/clusterkey"
)

const (
	callers  = 64
	bodySize = 128

	restartFailures = "failed or repeated POSTs in a rolling restart"
	takeover        = "owner killed to first request"
	idleSockets     = "idle WebSockets through one node"
)

func main() { harness.Main("forward", registry.Main, run) }

// bench is one run of the benchmark.
type bench struct {
	*harness.Options
	sockets    int
	report     *harness.Report
	supervisor *harness.Supervisor
	cluster    *harness.Cluster
	kith       *harness.System
	client     *http.Transport
	replicas   [harness.ClusterSize]description
}

func run(ctx context.Context, args []string) (err error) {
	b := &bench{
		report: harness.NewReport(func(c harness.Case, _ string) string { return fmt.Sprint(c.Op, " c=", c.Callers) }),
		kith:   &harness.System{Name: "kith"},
		client: &http.Transport{MaxIdleConnsPerHost: 2 * callers, DisableCompression: true},
	}
	flags := flag.NewFlagSet("forward", flag.ContinueOnError)
	flags.IntVar(&b.sockets, "sockets", 20_000, "`number` of idle WebSockets, if the limit of open files allows")
	b.Options, err = harness.Parse(flags, harness.Defaults{
		Systems:    []string{"kith"},
		Kills:      3,
		KillTarget: "an owner",
		Quick:      map[string]string{"time": "300ms", "rounds": "1", "kills": "1", "sockets": "300"},
		QuickHelp:  "-time 300ms, -rounds 1, -kills 1 and -sockets 300, unless set",
	}, args)
	if err != nil {
		return err
	}

	return b.Run(ctx, "forward", func(dir string, s *harness.Supervisor) (err error) {
		what := fmt.Sprintf("%d processes on loopback, POSTs of %d bytes, encrypted hops", harness.ClusterSize, bodySize)
		if err := harness.Describe(os.Stdout, b.Dir, []string{"x/net " + harness.ModuleVersion("golang.org/x/net")}, what); err != nil {
			return err
		}
		if err := os.WriteFile(keyPath(dir), []byte(clusterkey.New().Text()), 0o600); err != nil {
			return err
		}

		b.supervisor = s
		b.cluster, err = harness.StartCluster(s, harness.ClusterConfig{System: "kith", Dir: dir, Embedded: true, Profile: b.Profile})
		if err != nil {
			return err
		}
		if b.Profile != "" {
			defer b.stopAll() // replicas write their profiles then
		}
		return errors.Join(b.measure(ctx), b.report.Print(os.Stdout))
	})
}

func (b *bench) measure(ctx context.Context) error {
	for _, step := range []struct {
		name string
		do   func(context.Context) error
	}{
		{"forwarded requests c=64", func(ctx context.Context) error {
			return b.compare(ctx, "forwarded requests", b.replicas[1].Key, "proxy", b.replicas[1].BackendPort)
		}},
		{"local requests c=64", func(ctx context.Context) error {
			return b.compare(ctx, "local requests", b.replicas[0].Key, "bare", b.replicas[0].Key)
		}},
		{idleSockets, b.holdSockets},
		{restartFailures, b.restartAll},
		{takeover, b.killOwners},
	} {
		if b.Only != nil && !b.Only.MatchString(step.name) {
			continue
		}

		harness.Progress("%s", step.name)
		if err := b.settle(); err != nil {
			return err
		}
		if err := step.do(ctx); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
	}
	return nil
}

func (b *bench) stopAll() {
	for _, server := range b.cluster.Servers {
		b.supervisor.Stop(server, harness.CallTimeout)
	}
}

// settle waits until the replicas have equal shares.
func (b *bench) settle() error {
	for i, server := range b.cluster.Servers {
		if err := server.Call(harness.StartTimeout, "describe", describe{}, &b.replicas[i]); err != nil {
			return err
		}
	}
	return nil
}

// compare sends requests to the first replica, in turns for a key and for a target of the rival.
func (b *bench) compare(ctx context.Context, op, key, rivalName string, target any) error {
	rival := &harness.System{Name: rivalName}
	urls := map[*harness.System]string{b.kith: b.url(0, "kith", key), rival: b.url(0, rivalName, target)}
	loop := harness.Loop{Callers: callers, Warmup: b.Warmup, Window: b.Window}
	for _, server := range b.cluster.Servers {
		loop.PIDs = append(loop.PIDs, server.PID())
	}

	for round := -1; round < b.Rounds; round++ { // the first one opens the connections
		for _, sys := range harness.InTurns(round, []*harness.System{b.kith, rival}) {
			sample, err := loop.Run(ctx, func(int) func(context.Context) error {
				return func(ctx context.Context) error { return b.post(ctx, urls[sys]) }
			})
			if err != nil {
				return err
			}
			if round >= 0 {
				b.report.Add(harness.Case{System: sys, Op: op, Callers: callers}, sample)
			}
		}
	}
	return nil
}

func (b *bench) url(node int, way string, target any) string {
	return fmt.Sprintf("http://%s/%s/%v", b.cluster.Member(node).ExtraAddr(), way, target)
}

func (b *bench) post(ctx context.Context, url string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(make([]byte, bodySize)))
	if err != nil {
		return err
	}
	reply, err := b.client.RoundTrip(request)
	if err != nil {
		return err
	}
	defer reply.Body.Close()

	body, err := io.ReadAll(reply.Body)
	if err == nil && (reply.StatusCode != http.StatusOK || len(body) != bodySize) {
		err = fmt.Errorf("%s: %q", reply.Status, body)
	}
	return err
}

package main

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/testutil/certs"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// ownMachine is a machine on which programs embed nodes. All its default places are the test's.
type ownMachine struct {
	t   *testing.T
	env map[string]string
}

func newOwnMachine(t *testing.T) *ownMachine {
	t.Helper()
	state, err := os.MkdirTemp("", "kith") // sockets need short names
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(state) })

	workdir(t, "")
	t.Setenv("STATE_DIRECTORY", state)
	t.Setenv("KITH_KEY_FILE", "")
	return &ownMachine{t, map[string]string{"STATE_DIRECTORY": state}}
}

func (m *ownMachine) start(cfg kith.Config) *kith.Node {
	m.t.Helper()
	cfg.Standalone, cfg.Logger = true, slog.New(slog.DiscardHandler)
	node, err := kith.Start(m.t.Context(), cfg)
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() { node.Close() })
	return node
}

func (m *ownMachine) serve(node *kith.Node, cfg httpapi.Config) *httpapi.Server {
	m.t.Helper()
	api, err := httpapi.Start(m.t.Context(), node, cfg)
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() { api.Close() })
	return api
}

func (m *ownMachine) kith(args ...string) result {
	m.t.Helper()
	return cliWith(m.t, "", m.env, args...)
}

func TestCommandsChooseByName(t *testing.T) {
	m := newOwnMachine(t)
	m.serve(m.start(kith.Config{Name: "shop", Dir: "elsewhere"}), httpapi.Config{})
	m.kith("status").want(t, exitOK, "shop")

	m.serve(m.start(kith.Config{Name: "mail"}), httpapi.Config{})
	news := m.serve(m.start(kith.Config{Name: "news"}), httpapi.Config{})
	m.kith("status").want(t, exitUsage, "--node", "mail (http://127.0.0.1:", "news (")

	for _, name := range []string{"shop", "mail", "news"} {
		m.kith("status", "--node", name).want(t, exitOK, name)
	}
	m.kith("ui", "--node", "news").want(t, exitOK, news.URL()+"/ui#token="+strings.TrimSpace(read(t, news.TokenFile())))
	m.kith("status", "--node", "chat").want(t, exitUnreachable, "no node named chat", "shop (")
	m.kith("status", "--node", "news", "--api", news.URL()).want(t, exitUsage, "exclude each other")

	m.serve(m.start(kith.Config{Name: "news", Cluster: "staging"}), httpapi.Config{})
	m.kith("status", "--node", "news").want(t, exitUsage, "CLUSTER/NAME")
	m.env["KITH_NODE"] = "staging/news"
	m.kith("status").want(t, exitOK, "staging")
}

// Scripts wait for "kith status" after a restart, and must not take the old process for the new one.
func TestStatusOfStoppingNode(t *testing.T) {
	m := newOwnMachine(t)
	shop := m.start(kith.Config{Name: "shop"})
	api := m.serve(shop, httpapi.Config{})
	m.kith("status").want(t, exitOK, "shop")

	shop.Duties().ReportStop(func() []string { return []string{"a deploy"} })
	if err := api.Drain(); err != nil {
		t.Fatal(err)
	}
	m.kith("status").want(t, exitUnhealthy, "shop is stopping", "a deploy")
	m.kith("status", "--json").want(t, exitUnhealthy, `"stopping"`)

	m.serve(m.start(kith.Config{Name: "mail"}), httpapi.Config{})
	m.kith("status").want(t, exitOK, "mail")
	m.kith("status", "--node", "shop").want(t, exitUnhealthy, "shop is stopping")
}

// An observer has neither a peers file nor a state directory to show which cluster it belongs to.
func TestCommandsAskOneOfAFleet(t *testing.T) {
	long.Test(t)
	m := newOwnMachine(t)
	writePeers(t, ".", "alpha")
	key := read(t, "key")

	start := func(cfg kith.Config) *kith.Node {
		cfg.Standalone, cfg.Key, cfg.Logger = true, key, slog.New(slog.DiscardHandler)
		node, err := kith.Start(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { node.Close() })
		if err := node.Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
		m.serve(node, httpapi.Config{Addr: "127.0.0.1:0"})
		return node
	}

	voter := start(kith.Config{Name: "alpha", Dir: t.TempDir()})
	t.Chdir(t.TempDir())
	t.Setenv("PEERS_PATH", "")
	for _, name := range []string{"web-1", "web-2"} {
		start(kith.Config{Name: name, Observer: true, Join: voter.Status().ControlAddr.String()})
	}
	m.kith("status").want(t, exitOK, "web-1")
}

func TestNodeWithoutAPI(t *testing.T) {
	long.Test(t)
	if runtime.GOOS != "linux" {
		t.Skip("this system has no /proc")
	}
	m := newOwnMachine(t)
	file := writePeers(t, ".", "alpha")
	node := m.start(kith.Config{Name: "alpha", Dir: filepath.Join(m.env["STATE_DIRECTORY"], "kith", "alpha")})

	advice := fmt.Sprintf("alpha (process %d) runs on this machine without an API: read its log", os.Getpid())
	for _, line := range []string{"status", "backup file", "ui", "status --node alpha"} {
		if r := m.kith(strings.Fields(line)...).want(t, exitUnreachable, advice); strings.Contains(r.err, "kith agent") {
			t.Errorf("%s advises an agent: %s", line, r.err)
		}
	}
	if r := m.kith("doctor"); !strings.Contains(r.err, advice) {
		t.Errorf("doctor: %s", r.err)
	}

	m.kith("peers", "add", "bravo", "--file", file, "--ip", "127.0.0.1", "--port", fmt.Sprint(ports.Reserve(t))).
		want(t, exitOK, "alpha on this machine uses this file")

	node.Close()
	if r := m.kith("status").want(t, exitUnreachable); strings.Contains(r.err, "alpha") {
		t.Errorf("after its end: %s", r.err)
	}
}

// --api edits the list of the cluster, whether or not this machine has a file.
func TestEditFromElsewhere(t *testing.T) {
	for name, local := range map[string]string{"no file": "", "a file of another cluster": threePeers} {
		t.Run(name, func(t *testing.T) {
			path := workdir(t, local)
			f := newFakeNode()
			f.agreed, f.status.PeersPath, f.status.PeersLoaded = f.list.Clone(), filepath.Join(t.TempDir(), "peers.json"), time.Now()
			api := serveFake(t, f, "")

			cli(t, "peers", "add", "delta", "--ip", "10.0.0.4", "--port", "6000", "--api", api).want(t, exitOK, "+ delta", "the cluster will have")
			cli(t, "peers", "remove", "bravo", "--api", api).want(t, exitOK, "- bravo", "the cluster will have")
			if text, _ := os.ReadFile(path); string(text) != local {
				t.Errorf("the file here has changed: %s", text)
			}
		})
	}
}

func TestDoctorNoticesKeyFile(t *testing.T) {
	long.Test(t)
	m := newOwnMachine(t)
	writePeers(t, ".", "alpha")
	m.kith("keygen", "--rotate", "-o", "key").want(t, exitOK)
	m.serve(m.start(kith.Config{Name: "alpha"}), httpapi.Config{})
	m.kith("keygen", "--output", "other").want(t, exitOK)
	agent := launch(t, t.TempDir(), "agent", "--json", "--standalone", "--http", "127.0.0.1:0", "--http-open", "--key-file", mustAbs(t, "other")).ready(t)

	if r := m.kith("doctor").want(t, exitUnhealthy, "alpha: a rotation of the cluster key is not finished"); strings.Contains(r.out, "has changed") {
		t.Errorf("the file is the same: %s", r.out)
	}

	for _, file := range []string{"key", "other"} {
		m.kith("keygen", "--force", "-o", file).want(t, exitOK)
	}
	m.kith("doctor").want(t, exitUnhealthy, "key has changed since the node started")
	m.kith("doctor", "--api", agent.HTTP).want(t, exitUnhealthy, "other has changed since the node started")
	m.kith("status").want(t, exitOK)
}

func mustAbs(t *testing.T, path string) string {
	t.Helper()
	abs, err := filepath.Abs(path)
	if err != nil {
		t.Fatal(err)
	}
	return abs
}

func TestAgentWithTLS(t *testing.T) {
	needSignals(t)
	dir := t.TempDir()
	cert, key := certs.New(t, time.Now().AddDate(0, 1, 0))
	ca, token := filepath.Join(dir, "tls.crt"), filepath.Join(dir, "token")
	write(t, ca, cert)
	write(t, filepath.Join(dir, "tls.key"), key)
	write(t, token, "secret\n")

	url := launch(t, dir, "agent", "--json", "--name", "solo", "--http", "127.0.0.1:0", "--http-token-file", token,
		"--http-cert-file", "tls.crt", "--http-key-file", "tls.key").ready(t).HTTP
	host := strings.TrimPrefix(url, "https://")

	cli(t, "status", "--api", host, "--token-file", token, "--ca-file", ca).want(t, exitOK, "solo")
	cli(t, "ui", "--api", host, "--token-file", token, "--ca-file", ca).want(t, exitOK, url+"/ui#token=secret")
	cli(t, "status", "--api", url, "--ca-file", token).want(t, exitFailed, "no certificate in PEM format")
	for _, command := range []string{"status", "doctor"} {
		cli(t, command, "--api", url, "--token-file", token).want(t, exitUnreachable, "its certificate is not accepted", "--ca-file")
	}

	job := launch(t, dir, "lock", "--api", url, "--token-file", token, "--ca-file", ca, "l", "sh", "-c", `echo "$KITH_API $KITH_CA_FILE"`)
	if code := job.wait(t); code != exitOK || job.out.String() != url+" "+ca+"\n" {
		t.Errorf("kith lock: code %d, %q", code, job.out)
	}

	wrong := launch(t, dir, "agent", "--http", "127.0.0.1:0", "--http-cert-file", "tls.crt")
	if code := wrong.wait(t); code != exitFailed || !strings.Contains(wrong.err.String(), "--http-key-file: tls.crt must contain the key") {
		t.Errorf("without a key: code %d, %s", code, wrong.err)
	}
}

func TestLocksAndGroups(t *testing.T) {
	m := newOwnMachine(t)
	node := m.start(kith.Config{Name: "alpha"})
	m.serve(node, httpapi.Config{})
	m.kith("locks").want(t, exitOK, "no lock is held")
	m.kith("groups", "--json").want(t, exitOK, `"queues": []`)

	const many = 1001 // more than one page
	for i := range many {
		if _, err := node.Lock(fmt.Sprintf("job/%04d", i)).Acquire(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 12 {
		if _, err := node.Group("db").Join(t.Context(), group.Name(fmt.Sprint("m", i))); err != nil {
			t.Fatal(err)
		}
	}
	waited := make(chan error, 1)
	go func() {
		_, err := node.Lock("job/0007").Acquire(t.Context())
		waited <- err
	}()
	t.Cleanup(func() { <-waited })

	row := func(args ...string) string { return strings.Join(strings.Fields(m.kith(args...).out), " ") }
	wait.Until(t, "the lock has a waiter", func() bool {
		return strings.HasPrefix(row("locks", "job/0007"), "LOCK HOLDERS WAITING NODE TOKEN SINCE job/0007 alpha 1 alpha ")
	})
	if got := row("groups", "--stale"); !strings.HasPrefix(got, "GROUP LEADER MEMBERS NODE TOKEN SINCE db m0 12 alpha ") {
		t.Errorf("groups: %s", got)
	}
	if all := decode[httpapi.Queues](t, m.kith("locks", "--json").out); len(all.Queues) != many {
		t.Errorf("%d locks, want %d", len(all.Queues), many)
	}
}

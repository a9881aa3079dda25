//go:build unix

package replica_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/replica"
)

// programs are those of real processes. Each prints "here" when the test is to continue.
var programs = map[string]replica.Program{
	"idle": with(func(r *replica.Replica) { r.Go(sayHere(idle)) }),
	"set-up waits for the cluster": func(ctx context.Context, r *replica.Replica) error {
		if err := sayHere(r.Node().Ready)(ctx); err != nil {
			return err
		}
		return r.Wait()
	},
	"serves": with(func(r *replica.Replica) { r.Serve(&http.Server{Addr: os.Getenv("LISTEN")}) }),
	"fails":  with(func(r *replica.Replica) { r.Go(func(context.Context) error { return errBroken }) }),
	"ends":   with(func(r *replica.Replica) { r.Go(func(context.Context) error { return nil }) }),
	"panics": with(func(r *replica.Replica) { panic("in the set-up") }),
	"ignores its context": with(func(r *replica.Replica) {
		r.Go(sayHere(func(context.Context) error { select {} }))
	}),
}

func sayHere(fn func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		fmt.Println("here")
		return fn(ctx)
	}
}

// TestMain is the main function of a program if $KITH_TEST_PROGRAM names one.
func TestMain(m *testing.M) {
	program, ok := programs[os.Getenv("KITH_TEST_PROGRAM")]
	if !ok {
		os.Exit(m.Run())
	}

	if os.Getenv("IGNORE_SIGINT") != "" {
		signal.Ignore(os.Interrupt)
	}

	ctx := context.Background()
	if os.Getenv("NOTIFY_CONTEXT") != "" {
		ctx, _ = signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	}

	var cfg replica.Config
	cfg.Node = kith.Config{Name: "alpha", Dir: os.Getenv("DIR"), Logger: slog.Default()}
	cfg.API.HealthAddr, cfg.API.Addr = os.Getenv("HEALTH"), os.Getenv("API")
	if join := os.Getenv("JOIN"); join != "" {
		cfg.Node = kith.Config{Join: join, Observer: true, Bind: "127.0.0.1", Logger: slog.Default()}
	}
	if os.Getenv("STANDALONE") != "" {
		cfg.Node = kith.Config{Standalone: true, PeersPath: os.Getenv("PEERS_PATH"), Logger: slog.Default()}
	}
	if linger, err := time.ParseDuration(os.Getenv("LINGER")); err == nil {
		cfg.Linger = &linger
	}

	if err := replica.Run(ctx, cfg, program); err != nil {
		log.Fatal(err)
	}
}

// launch starts a program as alpha, the first of so many peers.
func launch(t *testing.T, program string, peers int, env ...string) *process.Process {
	t.Helper()
	return process.Start(t, command(t, program, peers, env...))
}

// command returns the command that launch starts.
func command(t *testing.T, program string, peers int, env ...string) *exec.Cmd {
	t.Helper()
	var entries []string
	for i, name := range []string{"alpha", "bravo", "charlie"}[:peers] {
		entries = append(entries, fmt.Sprintf(`{"pid": %d, "name": %q, "ip_address": "127.0.0.1", "port": %d}`, i+1, name, ports.Reserve(t)))
	}

	dir := t.TempDir()
	path := filepath.Join(dir, "peers.json")
	if peers > 0 {
		if err := os.WriteFile(path, []byte(`{"replicas": [`+strings.Join(entries, ",")+`]}`), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	cmd := process.Self()
	cmd.Env = []string{"KITH_TEST_PROGRAM=" + program, "PEERS_PATH=" + path, "DIR=" + filepath.Join(dir, "state"), "STATE_DIRECTORY=" + dir, "TMPDIR=" + dir}
	if peers == 1 {
		cmd.Env = append(cmd.Env, "KITH_STANDALONE=1")
	}
	cmd.Env = append(cmd.Env, env...)
	return cmd
}

func wantExit(t *testing.T, p *process.Process, code int, lastLine ...string) {
	t.Helper()
	got := p.AwaitExit(t)
	lines := append([]string{""}, p.Stderr.Lines()...)
	if last := lines[len(lines)-1]; got != code || !containsAll(last, lastLine) {
		t.Errorf("the exit code is %d after the line %q, want %d after %q", got, last, code, lastLine)
	}
}

func awaitLog(t *testing.T, p *process.Process, text string) {
	t.Helper()
	wait.Until(t, "the log has "+text, func() bool { return p.Stderr.Contains(text) })
}

func awaitStatus(t *testing.T, url string, want int) {
	t.Helper()
	wait.NoError(t, func() error {
		reply, err := http.Get(url)
		if err != nil {
			return err
		}
		if reply.Body.Close(); reply.StatusCode != want {
			return fmt.Errorf("%s answers %s", url, reply.Status)
		}
		return nil
	})
}

// occupy returns an address that is in use. Connections to it get no answer.
func occupy(t *testing.T) net.Listener {
	t.Helper()
	listener, err := net.Listen("tcp", ports.Addr(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	return listener
}

func TestSignals(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for _, sig := range []os.Signal{syscall.SIGTERM, syscall.SIGINT} {
		p := launch(t, "idle", 1)
		p.AwaitLine(t, "here")
		p.Signal(sig)
		wantExit(t, p, 0, "stopped")
	}
}

// The stop's messages go to a pipe without a reader, as after Ctrl-C behind tee.
func TestSurvivesReloadAndBrokenLog(t *testing.T) {
	long.Test(t)
	t.Parallel()
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()

	cmd := command(t, "idle", 1)
	cmd.Stderr = writer
	p := process.Start(t, cmd)
	p.AwaitLine(t, "here")
	reader.Close()

	if p.Signal(syscall.SIGHUP); p.EndsWithin(time.Second) {
		t.Fatal("SIGHUP has ended the process")
	}
	p.Signal(syscall.SIGINT)
	wantExit(t, p, 0)
}

func TestSignalDuringStart(t *testing.T) {
	t.Parallel()
	silent := occupy(t)
	p := launch(t, "idle", 0, "JOIN="+silent.Addr().String())
	go func() {
		<-p.Ended()
		silent.Close()
	}()

	conn, err := silent.Accept()
	if err != nil {
		t.Fatalf("the node has not tried to join: %v", err)
	}
	defer conn.Close()

	p.Signal(syscall.SIGTERM)
	wantExit(t, p, 0, "stopped during the start")
}

func TestSignalDuringSetUp(t *testing.T) {
	long.Test(t)
	t.Parallel()
	health := ports.Addr(t)
	p := launch(t, "set-up waits for the cluster", 3, "HEALTH="+health)
	p.AwaitLine(t, "here")

	awaitStatus(t, "http://"+health+"/readyz?bootstrap=ok", http.StatusOK)
	awaitStatus(t, "http://"+health+"/readyz", http.StatusServiceUnavailable)
	p.Signal(syscall.SIGTERM)
	wantExit(t, p, 0, "stopped")
}

func TestSecondSignal(t *testing.T) {
	long.Test(t)
	t.Parallel()
	t.Run("SIGTERM", func(t *testing.T) { testSecondSignal(t, syscall.SIGTERM) })
	t.Run("SIGINT in a background job", func(t *testing.T) { testSecondSignal(t, syscall.SIGINT, "IGNORE_SIGINT=1") })
	t.Run("beside NotifyContext", func(t *testing.T) { testSecondSignal(t, syscall.SIGTERM, "NOTIFY_CONTEXT=1") })
	t.Run("beside NotifyContext in a background job", func(t *testing.T) {
		testSecondSignal(t, syscall.SIGINT, "NOTIFY_CONTEXT=1", "IGNORE_SIGINT=1")
	})
}

func testSecondSignal(t *testing.T, sig os.Signal, env ...string) {
	t.Parallel()
	health, addr := ports.Addr(t), ports.Addr(t)
	p := launch(t, "serves", 1, append(env, "HEALTH="+health, "LISTEN="+addr, "LINGER=1h")...)
	awaitStatus(t, "http://"+health+"/readyz", http.StatusOK)

	began := time.Now()
	p.Signal(sig)
	awaitStatus(t, "http://"+health+"/readyz", http.StatusServiceUnavailable)
	awaitStatus(t, "http://"+health+"/livez", http.StatusOK)
	awaitStatus(t, "http://"+addr, http.StatusNotFound)

	wait.Until(t, "a signal has killed the process", func() bool {
		p.Signal(sig)
		return !p.Running()
	})
	if took := time.Since(began); took < time.Second {
		t.Errorf("a duplicate has killed the process after %v", took)
	}
	if code := p.ExitCode(); code != -1 {
		t.Errorf("the exit code is %d, want a death by the signal", code)
	}
	awaitLog(t, p, "second signal")
}

func TestFailuresOfProcesses(t *testing.T) {
	long.Test(t)
	t.Parallel()
	taken := occupy(t).Addr().String()
	tests := []struct {
		name, program, env string
		want               []string
	}{
		{"port of a server", "serves", "LISTEN=" + taken, []string{"Serve at process_unix_test.go:", taken, "in use"}},
		{"port of the probes", "idle", "HEALTH=" + taken, []string{"HealthAddr", "in use"}},
		{"port of the API", "idle", "API=" + taken, []string{"Config.Addr", "in use"}},
		{"a worker fails", "fails", "", []string{"Go at process_unix_test.go:", "broken"}},
		{"a worker returns", "ends", "", []string{"Go at process_unix_test.go:", "before the stop"}},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			wantExit(t, launch(t, tt.program, 1, strings.Fields(tt.env)...), 1, tt.want...)
		})
	}
}

// A standalone node has no state directory. Here it cannot create any other directory.
func TestNoWritableDirectory(t *testing.T) {
	long.Test(t)
	t.Parallel()
	health := ports.Addr(t)
	env := []string{"STANDALONE=1", "STATE_DIRECTORY=" + os.DevNull, "TMPDIR=" + os.DevNull}

	p := launch(t, "idle", 0, append(env, "HEALTH="+health)...)
	awaitStatus(t, "http://"+health+"/readyz", http.StatusOK)
	awaitLog(t, p, "there is no unix socket")
	p.Signal(syscall.SIGTERM)
	wantExit(t, p, 0, "stopped")

	wantExit(t, launch(t, "idle", 0, append(env, "API="+ports.Addr(t))...), 1, "set $STATE_DIRECTORY or $TMPDIR")
}

func TestPanicCrashes(t *testing.T) {
	long.Test(t)
	t.Parallel()
	p := launch(t, "panics", 1)
	wantExit(t, p, 2)
	awaitLog(t, p, "panic: in the set-up")
}

func TestWorkerIgnoresItsContext(t *testing.T) {
	long.Test(t)
	t.Parallel()
	p := launch(t, "ignores its context", 1)
	p.AwaitLine(t, "here")
	p.Signal(syscall.SIGTERM)
	wantExit(t, p, 1, "Go at process_unix_test.go:", "has not returned", "DrainTimeout")
}

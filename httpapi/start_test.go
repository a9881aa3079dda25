package httpapi_test

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/base/safefile"
	"github.com/kith-go/kith/internal/node/setup/apidir"
	"github.com/kith-go/kith/internal/testutil/profile"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// program is a node that a program embeds, on a machine of its own.
type program struct {
	*kith.Node
	parent string // of the state directories

	mu  sync.Mutex // guards log
	log bytes.Buffer
}

func newProgram(t *testing.T, cfg kith.Config) *program {
	t.Helper()
	p := &program{parent: shortDir(t)}
	t.Chdir(t.TempDir())
	profile.Set(t, t.TempDir())
	t.Setenv("TMPDIR", shortDir(t))
	t.Setenv("STATE_DIRECTORY", p.parent)
	for _, name := range []string{"PEERS_PATH", "PEERS_SYNC_URL", "KITH_KEY_FILE"} {
		t.Setenv(name, "")
	}

	cfg.Name, cfg.Standalone, cfg.Logger = "alpha", true, slog.New(slog.NewTextHandler(p, nil))
	var err error
	if p.Node, err = kith.Start(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.Close() })
	return p
}

// shortDir returns a directory whose path leaves room for a socket.
func shortDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "k")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

func (p *program) Write(line []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.log.Write(line)
}

func (p *program) logged(text string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return strings.Count(p.log.String(), text)
}

func (p *program) start(t *testing.T, cfg httpapi.Config) *httpapi.Server {
	t.Helper()
	s, err := httpapi.Start(t.Context(), p.Node, cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

func (p *program) warns(t *testing.T, text string) bool {
	return strings.Contains(strings.Join(p.Checkup(t.Context()).Warnings, "\n"), text)
}

func (p *program) hasProblem(text string) bool {
	return strings.Contains(strings.Join(p.Status().Problems, "\n"), text)
}

// write writes a key with a new client.
func write(t *testing.T, address string, options ...client.Option) error {
	t.Helper()
	c, err := client.New(address, "", options...)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	_, err = c.Set(t.Context(), "k", []byte("v"), client.WriteOptions{})
	return err
}

func isRefused(err error) bool {
	e, ok := errors.AsType[*client.ReplyError](err)
	return ok && e.Code == http.StatusUnauthorized
}

func fetch(t *testing.T, url string) (code int, body string) {
	t.Helper()
	resp, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	text, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text)
}

func replace(t *testing.T, path, text string, mode fs.FileMode) string {
	t.Helper()
	if err := safefile.Replace(path, []byte(text), mode); err != nil {
		t.Fatal(err)
	}
	return path
}

// The zero Config is safe, and commands find the node wherever its state is.
func TestStart(t *testing.T) {
	for name, dir := range map[string]func(*testing.T) string{
		"in memory":             func(*testing.T) string { return "" },
		"a directory elsewhere": shortDir,
		"a long path":           func(t *testing.T) string { return filepath.Join(shortDir(t), strings.Repeat("d", 120)) },
	} {
		t.Run(name, func(t *testing.T) {
			p := newProgram(t, kith.Config{Dir: dir(t)})
			s := p.start(t, httpapi.Config{})

			if err := write(t, s.URL()); !isRefused(err) {
				t.Errorf("without the token: %v", err)
			}
			if err := errors.Join(write(t, s.URL(), client.WithTokenFile(s.TokenFile())), write(t, "unix:"+s.Socket())); err != nil {
				t.Error(err)
			}
			if code, _ := fetch(t, s.URL()+"/ui"); code != http.StatusOK {
				t.Errorf("the status page: %d", code)
			}

			found := apidir.Scan(p.parent)
			if len(found) != 1 || found[0].Name != "alpha" || found[0].Socket != s.Socket() || found[0].URL != s.URL() {
				t.Errorf("commands find %+v", found)
			}

			p.Close() // which ends the server, too
			<-s.Done()
			if left, _ := os.ReadDir(p.parent); len(left) > 0 {
				t.Errorf("left behind: %v", left)
			}
			if _, err := httpapi.Start(t.Context(), p.Node, httpapi.Config{}); !errors.Is(err, kith.ErrClosed) {
				t.Errorf("after the end of the node: %v", err)
			}
		})
	}
}

// Containers often have nothing writable but the temporary files.
func TestStartWithoutStateParent(t *testing.T) {
	p := newProgram(t, kith.Config{})
	t.Setenv("STATE_DIRECTORY", filepath.Join(replace(t, "file", "", 0o600), "below"))

	s := p.start(t, httpapi.Config{})
	if found := apidir.Scan(apidir.TempParent(os.TempDir())); len(found) != 1 || found[0].Socket != s.Socket() {
		t.Errorf("commands find %+v", found)
	}
	s.Close()

	if err := os.Chmod(apidir.TempParent(os.TempDir()), 0o777); err != nil {
		t.Fatal(err)
	}
	if _, err := httpapi.Start(t.Context(), p.Node, httpapi.Config{}); err == nil || !strings.Contains(err.Error(), "of this user alone") {
		t.Errorf("with a directory that others can change: %v", err)
	}
}

func TestStartRemovesFilesOfCrashedNodes(t *testing.T) {
	p := newProgram(t, kith.Config{})
	running := p.start(t, httpapi.Config{})

	crashed, state := filepath.Join(p.parent, "run-1"), filepath.Join(p.parent, "run-2")
	for _, dir := range []string{crashed, state} {
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		replace(t, filepath.Join(dir, "lock"), "", 0o600)
		replace(t, filepath.Join(dir, "http.json"), "{}", 0o600)
	}
	replace(t, filepath.Join(state, "identity.json"), "{}", 0o600)

	p.start(t, httpapi.Config{})
	for path, want := range map[string]bool{crashed: false, state: true, running.Socket(): true} {
		if _, err := os.Stat(path); (err == nil) != want {
			t.Errorf("%s: %v, want it to exist: %v", path, err, want)
		}
	}
}

func TestStartErrors(t *testing.T) {
	p := newProgram(t, kith.Config{})
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	token := replace(t, "token", "secret\n", 0o600)

	for _, tt := range []struct {
		cfg          httpapi.Config
		field, words string
	}{
		{httpapi.Config{Addr: "2033"}, "Addr", "host:port"},
		{httpapi.Config{Addr: "0.0.0.0:0"}, "Addr", "without a token"},
		{httpapi.Config{Addr: taken.Addr().String()}, "Addr", "cannot listen"},
		{httpapi.Config{HealthAddr: taken.Addr().String()}, "HealthAddr", taken.Addr().String()},
		{httpapi.Config{TokenFile: "./missing"}, "TokenFile", "./missing"},
		{httpapi.Config{TokenFile: token, ReadTokenFile: token}, "ReadTokenFile", "the same token"},
		{httpapi.Config{TokenFile: token, Open: true}, "Open", "excludes"},
		{httpapi.Config{KeyFile: token}, "KeyFile", "no certificate"},
		{httpapi.Config{CertFile: token}, "CertFile", "no certificate in PEM format"},
	} {
		_, err := httpapi.Start(t.Context(), p.Node, tt.cfg)
		if e, ok := errors.AsType[*httpapi.ConfigError](err); !ok || e.Field != tt.field || !strings.Contains(err.Error(), tt.words) {
			t.Errorf("%+v: %v, want an error about %s with %q", tt.cfg, err, tt.field, tt.words)
		}
	}
	if left, _ := os.ReadDir(p.parent); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

func TestStartServesMetricsOfProgram(t *testing.T) {
	orders := prometheus.NewCounter(prometheus.CounterOpts{Name: "shop_orders_total", Help: "Orders."})
	registry := prometheus.NewRegistry()
	registry.MustRegister(orders, collectors.NewGoCollector()) // as the default registry has it
	orders.Add(7)

	s := newProgram(t, kith.Config{}).start(t, httpapi.Config{HealthAddr: "127.0.0.1:0", Metrics: registry})
	health := "http://" + s.HealthAddr()
	for _, base := range []string{s.URL(), health} {
		_, body := fetch(t, base+"/metrics")
		for _, want := range []string{"\nshop_orders_total 7\n", "\nkith_consensus_has_leader 1\n", "\ngo_goroutines "} {
			if n := strings.Count(body, want); n != 1 {
				t.Errorf("%s has %q %d times", base, want, n)
			}
		}
	}

	codes := func() (all []int) {
		for _, path := range []string{"/livez", "/readyz", "/metrics", "/status"} {
			code, _ := fetch(t, health+path)
			all = append(all, code)
		}
		return all
	}
	if got := codes(); !slices.Equal(got, []int{200, 200, 200, 404}) {
		t.Errorf("the health port replies %v", got)
	}
	if err := s.Drain(); err != nil {
		t.Fatal(err)
	}
	if got := codes(); !slices.Equal(got, []int{200, 503, 200, 404}) {
		t.Errorf("after Drain the health port replies %v", got)
	}
}

// Server and client follow the same file, and the server warns about its mode each time.
func TestTokenFileChanges(t *testing.T) {
	const loose = "other users can read the token file"
	p := newProgram(t, kith.Config{})
	path := replace(t, filepath.Join(t.TempDir(), "token"), "first\n", 0o440) // as Kubernetes mounts it
	s := p.start(t, httpapi.Config{TokenFile: path})

	c, err := client.New(s.URL(), "", client.WithTokenFile(path))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if p.logged(loose) != 0 {
		t.Error("a warning about a file with mode 0440")
	}

	replace(t, path, "second\n", 0o644)
	wait.Until(t, "the server warns about the mode", func() bool { return p.logged(loose) == 1 })
	if _, err := c.Set(t.Context(), "k", nil, client.WriteOptions{}); err != nil {
		t.Errorf("the client of the former token: %v", err)
	}

	replace(t, path, "two words\n", 0o600)
	wait.Until(t, "the status has the problem", func() bool { return p.hasProblem("a token file is not usable") })
	s.Close()
	if !p.Status().Healthy() {
		t.Errorf("after Close: %q", p.Status().Problems)
	}
}

func TestOpenInOptions(t *testing.T) {
	p := newProgram(t, kith.Config{Key: kith.NewKey()})
	s := p.start(t, httpapi.Config{Options: httpapi.Options{Open: true}})
	if err := write(t, s.URL()); err != nil || s.TokenFile() != "" || p.logged("every user of this machine") != 1 {
		t.Errorf("the token is in %q, and a write gives %v", s.TokenFile(), err)
	}

	if err := (httpapi.Config{Options: httpapi.Options{Open: true, Token: "secret"}}).Validate(); err == nil {
		t.Error("Open is valid beside a token")
	}
}

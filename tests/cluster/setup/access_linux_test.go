package setup_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/gateway/unixsocket"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/otheruser"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

// audiences are the terms of the manual's table: who is served without the token or key, and with it.
var audiences = map[string][2][]string{
	"own user":    {{ownUser}, {ownUser}},
	"all users":   {{ownUser, anotherUser}, {ownUser, anotherUser}},
	"everyone":    {{ownUser, anotherUser, otherMachine}, {ownUser, anotherUser, otherMachine}},
	"local token": {nil, {ownUser, anotherUser}},
	"token":       {nil, {ownUser, anotherUser, otherMachine}},
	"key":         {nil, {ownUser, anotherUser, otherMachine}},
}

// listener opens a listener of a node, and returns a function that tries it.
type listener func(t *testing.T, n *accessNode) (serves func(caller) bool)

// listeners has the listeners for each row of the manual's table.
var listeners = map[string][]listener{
	"control port": {func(_ *testing.T, n *accessNode) func(caller) bool {
		return func(c caller) bool { return c.probeControlPort(n) }
	}},
	"message port": {func(_ *testing.T, n *accessNode) func(caller) bool {
		return func(c caller) bool { return c.connectToMessagePort(n) }
	}},
	"`http.sock`": {ownSocket},

	"HTTP API of `replica.Run` and `httpapi.Start`": {started(httpapi.Config{}, "/data"), proxied(httpapi.Config{}, false)},
	"HTTP API of `kith agent`": {
		started(httpapi.Config{TokenOnlyWithKey: true}, "/data"),
		proxied(httpapi.Config{TokenOnlyWithKey: true}, false),
	},
	"HTTP API of `httpapi.New`": {mounted(httpapi.Options{}, false), mounted(httpapi.Options{}, true)},
	"HTTP API with a token of your own": {
		started(httpapi.Config{Options: httpapi.Options{Token: ownToken}}, "/data"),
		mounted(httpapi.Options{Token: ownToken}, false),
	},
	"HTTP API with `Open` (`--http-open`)": {started(httpapi.Config{Open: true}, "/data"), mounted(httpapi.Options{Open: true}, false)},
	"a path of `--proxy-open`":             {proxied(httpapi.Config{}, true)},

	"sockets of `--socket-dir`":                       {gateway(false, false)},
	"sockets of `--socket-dir`, with `--socket-open`": {gateway(true, false)},
	"`--socket-http`":                                 {gateway(false, true)},
	"`--socket-http`, with `--socket-open`":           {gateway(true, true)},

	"probes and metrics at `HealthAddr` (`--health`)": {health},
}

const ownToken = "secret"

type accessNode struct {
	*kith.Node
	key, messagePort string
}

// TestWhoIsServed tries each listener with each kind of caller, and compares that with the manual.
func TestWhoIsServed(t *testing.T) {
	long.Test(t)
	otheruser.Dialer(t) // skips the test without another user
	table := readAccessTable(t)
	sim.IsolatedEnv(t)
	defer syscall.Umask(syscall.Umask(0))

	for column, cfg := range []kith.Config{{}, {Key: kith.NewKey()}, {Insecure: true}} {
		cfg.Name, cfg.Standalone, cfg.Dir, cfg.Network = "alpha", true, publicDir(t), farNetwork{}
		list := sim.LoopbackPeers(t, "alpha", "bravo")
		cfg.Peers = &peers.Peers{Peers: list.Peers[:1]}
		n := &accessNode{sim.StartNode(t, cfg), cfg.Key, fmt.Sprint("tcp://127.0.0.1:", cfg.Peers.Peers[0].Port)}
		sim.Must(t, n.Ready(t.Context()))

		// Callers of the message port pose as bravo, which never starts.
		sim.Must(t, n.EditPeers(t.Context(), func(p *peers.Peers) error {
			p.Peers = append(p.Peers, list.Peers[1])
			return nil
		}))
		wait.Until(t, "bravo is listed", func() bool { return n.Peer("bravo").Status().State != transport.Unknown })

		for row, cells := range table {
			want, known := audiences[cells[column]]
			if !known {
				t.Fatalf("%s: unknown term %q", row, cells[column])
			}

			for _, open := range listeners[row] {
				t.Run(fmt.Sprint(row, " in column ", column+1), func(t *testing.T) {
					serves := open(t, n)
					for _, kind := range []string{ownUser, anotherUser, otherMachine} {
						for i, hasSecret := range []bool{false, true} {
							if got := serves(caller{t, kind, hasSecret}); got != slices.Contains(want[i], kind) {
								t.Errorf("the manual says %q; %s, with the secret: %t, served: %t", cells[column], kind, hasSecret, got)
							}
						}
					}
				})
			}
		}
	}
}

// readAccessTable returns the cells of the manual's table by their row.
func readAccessTable(t *testing.T) map[string][]string {
	manual := string(sim.NoError(os.ReadFile("../../../docs/reference/security.md")))
	_, rest, _ := strings.Cut(manual, "| listener | without a key | with a key | `Insecure` |\n|---|---|---|---|\n")
	rows, _, _ := strings.Cut(rest, "\n\n")

	table := make(map[string][]string)
	for row := range strings.Lines(rows) {
		cells := strings.Split(strings.Trim(row, "| \n"), " | ")
		if table[cells[0]] = cells[1:]; listeners[cells[0]] == nil {
			t.Errorf("no test for the row %s", row)
		}
	}
	if len(table) != len(listeners) {
		t.Fatalf("the manual has %d rows, want %d", len(table), len(listeners))
	}
	return table
}

// publicDir returns a directory with a short path, which all users can enter.
func publicDir(t *testing.T) string {
	dir := sim.NoError(os.MkdirTemp("/tmp", "kith"))
	t.Cleanup(func() { os.RemoveAll(dir) })
	sim.Must(t, os.Chmod(dir, 0o755))
	return dir
}

func startAPI(t *testing.T, n *accessNode, cfg httpapi.Config) *httpapi.Server {
	api := sim.NoError(httpapi.Start(t.Context(), n.Node, cfg))
	t.Cleanup(func() { api.Close() })
	return api
}

func started(cfg httpapi.Config, path string) listener {
	return func(t *testing.T, n *accessNode) func(caller) bool {
		cfg.Listener = listenFar(t)
		api, token := startAPI(t, n, cfg), ownToken
		if api.TokenFile() != "" {
			token = strings.TrimSpace(string(sim.NoError(os.ReadFile(api.TokenFile()))))
		}
		return func(c caller) bool { return c.get(api.URL()+path, token) }
	}
}

func proxied(cfg httpapi.Config, open bool) listener {
	return func(t *testing.T, n *accessNode) func(caller) bool {
		backend := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		t.Cleanup(backend.Close)

		proxy := sim.NoError(httpapi.NewProxy("/admin", backend.URL))
		if open {
			proxy = proxy.Open()
		}
		cfg.Options.Proxies = []httpapi.Proxy{proxy}
		return started(cfg, "/admin/")(t, n)
	}
}

// mounted serves the API in a server of the program. Some adaptors give a request a new context.
func mounted(opts httpapi.Options, newContext bool) listener {
	return func(t *testing.T, n *accessNode) func(caller) bool {
		api := httpapi.New(n, opts)
		url := "http://" + serveOwn(t, listenFar(t), func(w http.ResponseWriter, r *http.Request) {
			if newContext {
				r = r.WithContext(t.Context())
			}
			api.ServeHTTP(w, r)
		})
		return func(c caller) bool { return c.get(url+"/data", ownToken) }
	}
}

func serveOwn(t *testing.T, ln net.Listener, handler http.HandlerFunc) (address string) {
	server := &httptest.Server{Listener: ln, Config: &http.Server{Handler: handler}}
	server.Start()
	t.Cleanup(server.Close)
	return ln.Addr().String()
}

const socketRequest = "GET /data HTTP/1.0\r\nHost: localhost\r\n\r\n"

func ownSocket(t *testing.T, n *accessNode) func(caller) bool {
	api := startAPI(t, n, httpapi.Config{})
	return func(c caller) bool { return c.connect(api.Socket(), socketRequest) }
}

func health(t *testing.T, n *accessNode) func(caller) bool {
	api := startAPI(t, n, httpapi.Config{HealthAddr: "127.0.0.1:0"})
	return func(c caller) bool { return c.get("http://"+api.HealthAddr()+"/metrics", "") }
}

func gateway(open, overHTTP bool) listener {
	return func(t *testing.T, n *accessNode) func(caller) bool {
		options := unixsocket.Options{Dir: publicDir(t), HTTP: listenFar(t), Open: open}
		served := make(chan error, 1)
		go func() { served <- unixsocket.Serve(t.Context(), n, options) }()
		t.Cleanup(func() { sim.Must(t, <-served) })

		const emptyRequest = "\x00\x00\x00\x02{}"
		coordinator, responses := filepath.Join(options.Dir, "coordinator/alpha.sock"), filepath.Join(options.Dir, "response/alpha.sock")
		wait.Until(t, "the gateway listens", func() bool { return caller{t: t, kind: ownUser}.connect(coordinator, emptyRequest) })

		return func(c caller) bool {
			if overHTTP {
				return c.get("http://"+options.HTTP.Addr().String(), "")
			}
			return c.connect(coordinator, emptyRequest) || c.connect(responses, emptyRequest)
		}
	}
}

// A server of the program does not say who has connected to its unix socket, so the mode decides.
func TestAPIAtSocketOfTheProgram(t *testing.T) {
	node := startWithoutKey(t, false)
	for _, tt := range []struct {
		mode         os.FileMode // 0 for an abstract socket
		open, served bool
	}{
		{0o755, false, true},
		{0o660, false, false},
		{0o666, false, false},
		{0, false, false},
		{0o666, true, true},
	} {
		path := filepath.Join(publicDir(t), "s")
		if tt.mode == 0 {
			path = "@" + path
		}
		serveOwn(t, sim.NoError(net.Listen("unix", path)), httpapi.New(node, httpapi.Options{Open: tt.open}).ServeHTTP)
		if tt.mode != 0 {
			sim.Must(t, os.Chmod(path, tt.mode))
		}

		if got := (caller{t: t, kind: ownUser}).connect(path, socketRequest); got != tt.served {
			t.Errorf("%+v: served: %t", tt, got)
		}
	}
}

// exposedListener claims to listen on all addresses.
type exposedListener struct{ net.Listener }

func (exposedListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4zero, Port: 9000} }

func TestAddressDoesNotOpenTheGateway(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	err := unixsocket.Serve(ctx, startWithoutKey(t, false), unixsocket.Options{Dir: publicDir(t), HTTP: exposedListener{listenFar(t)}})
	if !strings.Contains(fmt.Sprint(err), "--socket-open") {
		t.Errorf("got %v", err)
	}
}

package ratelimit_test

import (
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/ratelimit"
)

// forgeries are the headers that a flooding visitor sends in turn.
var forgeries = []http.Header{
	{},
	{"X-Forwarded-For": {"198.51.100.1"}},
	{"X-Forwarded-For": {"127.0.0.1"}},
	{"X-Forwarded-For": {"10.0.0.1, 127.0.0.1"}},
	{"X-Forwarded-For": {"198.51.100.2", "::1"}},
	{"X-Forwarded-For": {"198.51.100.3, junk"}},
	{"X-Forwarded-For": {"198.51.100.4,"}},
	{"X-Forwarded-For": {""}},
	{"X-Real-Ip": {"127.0.0.1"}, "Forwarded": {"for=198.51.100.5"}},
}

// Visitors have their own addresses in 127.0.0.0/8. The proxies connect from 127.0.0.1, or to a socket.
func TestRealProxies(t *testing.T) {
	long.Costly(t)
	const calls = 3
	visitors := []string{"127.0.0.2", "127.0.0.3", "127.0.0.4"}

	log := new(logBuffer)
	node := kithtest.Start(t, 1, kithtest.Options{Logger: slog.New(slog.NewTextHandler(log, nil))}).Nodes()[0]
	if err := node.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}

	for name, startProxy := range map[string]func(*testing.T, net.Addr) net.Addr{
		"nginx":   startNginx,
		"haproxy": startHAProxy,
		"both":    func(t *testing.T, program net.Addr) net.Addr { return startHAProxy(t, startNginx(t, program)) },
	} {
		for _, network := range []string{"tcp", "unix"} {
			// start runs a program behind the proxy, and returns the proxy's address.
			start := func(t *testing.T, client func(*http.Request) string) net.Addr {
				l, err := ratelimit.New(node, t.Name(), ratelimit.Limit{Calls: calls, Per: time.Hour})
				if err != nil {
					t.Fatal(err)
				}
				return startProxy(t, listen(t, network, l.Middleware(client)(http.NotFoundHandler())))
			}

			t.Run(name+" to "+network, func(t *testing.T) {
				proxy := start(t, byAddress("127.0.0.1/32"))

				var floods sync.WaitGroup
				for _, visitor := range visitors {
					floods.Go(func() {
						if n := flood(t, visitor, proxy); n != calls {
							t.Errorf("%s was served %d times, want %d", visitor, n, calls)
						}
					})
				}
				floods.Go(func() { flood(t, "127.0.0.1", proxy) }) // it is trusted, so its forgeries count
				floods.Wait()

				if n := flood(t, "127.0.0.5", proxy); n != calls {
					t.Errorf("after the floods, another visitor was served %d times, want %d", n, calls)
				}
			})

			t.Run(name+" to "+network+", not named", func(t *testing.T) {
				client := clientFrom(visitors[0])
				defer client.CloseIdleConnections()

				reply, err := client.Head("http://" + start(t, byAddress()).String())
				if err != nil {
					t.Fatal(err)
				}
				if reply.Body.Close(); reply.StatusCode != http.StatusInternalServerError {
					t.Errorf("got %s", reply.Status)
				}
			})
		}
	}

	for _, address := range []string{"198.51.100.", "10.0.0.1"} {
		if lines := log.linesWith(address); len(lines) > 0 {
			t.Errorf("the log shows a forged address: %q", lines)
		}
	}
}

func clientFrom(address string) *http.Client {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(address)}}
	return &http.Client{Transport: &http.Transport{DialContext: dialer.DialContext}, Timeout: wait.Patience}
}

// flood sends each forgery many times from an address, and returns how many requests were served.
func flood(t *testing.T, from string, proxy net.Addr) (served int) {
	client := clientFrom(from)
	defer client.CloseIdleConnections()

	for i := range 20 * len(forgeries) {
		request, err := http.NewRequest(http.MethodHead, "http://"+proxy.String(), nil)
		if err != nil {
			t.Error(err)
			break
		}
		request.Header = forgeries[i%len(forgeries)].Clone()

		reply, err := client.Do(request)
		if err != nil {
			t.Error(err)
			break
		}
		reply.Body.Close()

		// A private visitor who names another sender looks like an unknown proxy.
		refusedAsProxy := reply.StatusCode == http.StatusInternalServerError && len(request.Header) > 0
		if reply.StatusCode == http.StatusNotFound {
			served++
		} else if reply.StatusCode != http.StatusTooManyRequests && !refusedAsProxy {
			t.Errorf("%s with %v: %s", from, request.Header, reply.Status)
		}
	}
	return served
}

// listen serves a handler on a port or a socket until the test ends.
func listen(t *testing.T, network string, h http.Handler) net.Addr {
	address := "127.0.0.1:0"
	if network == "unix" {
		dir, err := os.MkdirTemp("", "") // the path of t.TempDir can be too long for a socket
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { os.RemoveAll(dir) })
		address = filepath.Join(dir, "socket")
	}

	listener, err := net.Listen(network, address)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: h}
	var serving sync.WaitGroup
	serving.Go(func() { server.Serve(listener) })
	t.Cleanup(func() {
		server.Close()
		serving.Wait()
	})
	return listener.Addr()
}

func startNginx(t *testing.T, next net.Addr) net.Addr {
	upstream := next.String()
	if next.Network() == "unix" {
		upstream = "unix:" + upstream + ":"
	}

	const config = `daemon off; master_process off; pid pid; events {}
http {
	access_log off;
	client_body_temp_path temp; proxy_temp_path temp; fastcgi_temp_path temp; scgi_temp_path temp; uwsgi_temp_path temp;
	server {
		listen FRONT;
		location / {
			proxy_pass http://%s;
			proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
			proxy_set_header X-Forwarded-Proto $scheme;
		}
	}
}
`
	return runProxy(t, fmt.Sprintf(config, upstream), "nginx", "-p", ".", "-e", "stderr", "-c")
}

func startHAProxy(t *testing.T, next net.Addr) net.Addr {
	const config = `listen site
	mode http
	bind FRONT
	option forwardfor
	timeout connect 2m
	timeout client 2m
	timeout server 2m
	server program %s
`
	return runProxy(t, fmt.Sprintf(config, next), "haproxy", "-db", "-n", "100", "-f")
}

// runProxy runs a program whose last argument is its configuration, in which FRONT stands for a free
// address. It returns that address once the program listens there.
func runProxy(t *testing.T, config, program string, args ...string) net.Addr {
	dir, front := t.TempDir(), &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: int(ports.Reserve(t))}
	file := filepath.Join(dir, "config")
	if err := os.WriteFile(file, []byte(strings.Replace(config, "FRONT", front.String(), 1)), 0o600); err != nil {
		t.Fatal(err)
	}

	cmd := exec.Command(need.Program(t, program, program), append(args, file)...)
	cmd.Dir = dir
	proxy := process.Start(t, cmd)

	wait.Until(t, program+" listens", func() bool {
		if !proxy.Running() {
			t.Fatalf("%s has ended: %s", program, &proxy.Stderr)
		}
		conn, err := net.Dial("tcp", front.String())
		if err == nil {
			conn.Close()
		}
		return err == nil
	})
	return front
}

package zmtp

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/net/logbudget"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/transport"
)

// logLines receives one line for each log message.
type logLines chan string

func (l logLines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

// take returns the lines since the last call.
func (l logLines) take() (lines []string) {
	for len(l) > 0 {
		lines = append(lines, <-l)
	}
	return lines
}

// startLogging starts an engine whose log includes the level Debug.
func startLogging(t *testing.T, cfg Config) (*Engine, logLines) {
	e, log := New(cfg), make(logLines, 1000)
	handler := slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug})
	if err := e.Start(transport.Setup{Self: transport.Identity{Name: "alpha"}, Log: slog.New(handler)}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { e.Close() })
	return e, log
}

// listener is an engine in virtual time.
type listener struct {
	t       *testing.T
	network *memnet.Network
	log     logLines
}

func withListener(t *testing.T, key clusterkey.Key, test func(listener)) {
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		t.Cleanup(func() { network.Close() })
		_, log := startLogging(t, Config{Endpoint: "tcp://10.0.0.1:6000", Key: key, Network: network.Host(netip.MustParseAddr("10.0.0.1"))})
		test(listener{t, network, log})
	})
}

// dial connects from the host with this number, and sends text.
func (l listener) dial(host byte, text string) net.Conn {
	conn, err := l.network.Host(netip.AddrFrom4([4]byte{10, 0, 1, host})).Dial(l.t.Context(), "10.0.0.1:6000")
	if err != nil {
		l.t.Fatal(err)
	}
	if text != "" {
		io.WriteString(conn, text)
	}
	return conn
}

// visit sends text, and hangs up after a while.
func (l listener) visit(host byte, text string, stay time.Duration) {
	conn := l.dial(host, text)
	time.Sleep(stay)
	conn.Close()
	time.Sleep(time.Millisecond)
}

func greetingOf(mechanism string) string { return string(appendGreeting(nil, mechanism, false)) }

func readyOf(socketType string) string {
	return string(appendCommand(nil, "READY", appendMetadata(nil, socketType)))
}

func TestRejectedClientIsLogged(t *testing.T) {
	key, signature := clusterkey.New(), greetingOf(mechanismNull)[:signatureSize]
	stranger := curveClient{server: newKeyPair().public}

	for _, tt := range []struct {
		key                 clusterkey.Key
		text, cause, remedy string
	}{
		{key, greetingOf(mechanismCurve) + string(stranger.hello()), "wrong server key", useServerKey},
		{key, greetingOf(mechanismNull), "instead of CURVE", useCurve},
		{key, signature, "mechanism is not CURVE", useCurve},
		{key, signature + "\x03", "mechanism is not CURVE", useCurve},
		{key, signature + "\x01\x05\x00\x00", "ZMTP 2.0", useVersion3},
		{clusterkey.Key{}, greetingOf("PLAIN"), "instead of NULL", useNull},
		{clusterkey.Key{}, greetingOf(mechanismNull) + readyOf("PUSH"), "a PUSH socket", useDealer},
		{clusterkey.Key{}, greetingOf(mechanismNull) + "\x00\x02hi", "not a command", followWire},
	} {
		withListener(t, tt.key, func(l listener) {
			for range 2 { // minutes
				for range 6 {
					l.visit(1, tt.text, time.Second)
				}
				lines := l.log.take()
				for _, want := range []string{"level=WARN", "from=10.0.1.1:", tt.cause, tt.remedy} {
					if len(lines) != 1 || !strings.Contains(lines[0], want) {
						l.t.Fatalf("want one line with %q, got %q", want, lines)
					}
				}
				time.Sleep(time.Minute)
			}
		})
	}
}

func TestOtherConnectionsAreNotLogged(t *testing.T) {
	for mechanism, key := range map[string]clusterkey.Key{mechanismNull: {}, mechanismCurve: clusterkey.New()} {
		withListener(t, key, func(l listener) {
			for name, text := range map[string]string{
				"TCP check":       "",
				"empty line":      "\r\n",
				"HTTP check":      "OPTIONS / HTTP/1.0\r\n\r\n",
				"PROXY protocol":  "PROXY TCP4 10.0.1.1 10.0.0.1 40000 6000\r\n",
				"TLS":             "\x16\x03\x01\x02\x00" + strings.Repeat("\x01", 512),
				"telnet":          "\xff\xfb\x01\xff\xfb\x03\xff\xfd\x18\xff\x00\x00",
				"all bits set":    strings.Repeat("\xff", 100),
				"ten such bytes":  strings.Repeat("\xff", signatureSize),
				"node that stops": greetingOf(mechanism),
			} {
				for _, stay := range []time.Duration{0, time.Second, 10 * time.Second} {
					l.visit(1, text, stay)
					if lines := l.log.take(); len(lines) > 0 {
						l.t.Errorf("%s for %v: %q", name, stay, lines)
					}
				}
			}

			l.visit(1, greetingOf(mechanism)[:signatureSize], 10*time.Second)
			if lines := l.log.take(); len(lines) > 0 {
				l.t.Errorf("a client that is paused: %q", lines)
			}
		})
	}
}

func TestLogOfHandshakesIsBounded(t *testing.T) {
	withListener(t, clusterkey.Key{}, func(l listener) {
		for i := range 100 {
			l.visit(1, greetingOf(fmt.Sprint("X", i)), time.Millisecond)
		}
		if lines := l.log.take(); len(lines) != 1 {
			l.t.Errorf("one host has caused %d lines", len(lines))
		}

		for host := range byte(100) {
			l.visit(host+2, greetingOf(mechanismCurve), time.Millisecond)
		}
		if lines := l.log.take(); len(lines) != logbudget.PerMinute-1 {
			l.t.Errorf("other hosts have caused %d lines", len(lines))
		}
	})
}

// A client sends a part of its greeting, and the rest only after it has read the node's.
func TestGreetingWaitsOnlyForSilentClient(t *testing.T) {
	withListener(t, clusterkey.Key{}, func(l listener) {
		for sent, limit := range map[int]time.Duration{0: 100 * time.Millisecond, 1: 0, signatureSize: 0, greetingSize: 0} {
			own, began := greetingOf(mechanismNull), time.Now()
			conn := l.dial(1, own[:sent])
			defer conn.Close()
			expect := func(want string) {
				got := make([]byte, len(want))
				if _, err := io.ReadFull(conn, got); err != nil || string(got) != want {
					l.t.Fatalf("after %d bytes: got %q, %v; want %q", sent, got, err, want)
				}
			}

			expect(own)
			io.WriteString(conn, own[sent:]+readyOf(typeDealer))
			expect(readyOf(typeRouter))
			if took := time.Since(began); took > limit {
				l.t.Errorf("after %d bytes, the handshake took %v", sent, took)
			}
		}
	})
}

// libzmq itself hangs up in several of these handshakes, before the node has seen what is wrong.
func TestRejectedLibzmqClientIsLogged(t *testing.T) {
	python := need.Pyzmq(t)

	key, other := clusterkey.New(), clusterkey.New()
	server, own := key.CurveServer().Public, key.CurveClient("dashboard")
	curve := func(server, secret string) map[string]string {
		return map[string]string{"curve_serverkey": server, "curve_publickey": own.Public, "curve_secretkey": secret}
	}
	clients := []struct {
		key     clusterkey.Key
		socket  string
		options map[string]string
		remedy  string
	}{
		{key, "DEALER", curve(other.CurveServer().Public, own.Secret), useServerKey},
		{key, "DEALER", curve(server, other.CurveClient("dashboard").Secret), useOwnKeyPair},
		{key, "DEALER", nil, useCurve},
		{key, "PUSH", curve(server, own.Secret), useDealer},
		{clusterkey.Key{}, "PUSH", nil, useDealer},
		{clusterkey.Key{}, "REQ", curve(server, own.Secret), useNull},
		{clusterkey.Key{}, "DEALER", map[string]string{"plain_username": "ann"}, useNull},
	}

	args, logs := []string{"testdata/connect.py"}, []logLines(nil)
	for _, c := range clients {
		e, log := startLogging(t, Config{Endpoint: "tcp://127.0.0.1:*", Key: c.key, Clients: []string{"dashboard"}})
		arg, _ := json.Marshal(map[string]any{"endpoint": e.Endpoint(), "type": c.socket, "options": c.options})
		args, logs = append(args, string(arg)), append(logs, log)
	}

	// A client that an overloaded machine pauses for greetingDelay leaves no trace, so it tries again.
	wait.Until(t, "each client is logged", func() bool {
		if out, err := exec.CommandContext(t.Context(), python, args...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return !slices.ContainsFunc(logs, func(l logLines) bool { return len(l) == 0 })
	})
	for i, c := range clients {
		if line := <-logs[i]; !strings.Contains(line, c.remedy) {
			t.Errorf("%s with %v: %s", c.socket, c.options, line)
		}
	}
}

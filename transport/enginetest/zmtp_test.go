package enginetest

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/transporttest"
	"github.com/kith-go/kith/transport/zmtp"
)

func newZMTP(cfg zmtp.Config) transport.Engine { return zmtp.New(cfg) }

// startZMTP starts a node with the engine zmtp.
var startZMTP = constructor(newZMTP).Start

func TestEngineZMTP(t *testing.T) {
	long.Test(t)
	t.Parallel()
	runEngine(t, newZMTP)
}

func TestContractZMTP(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for name, key := range map[string]clusterkey.Key{"null": {}, "curve": clusterkey.New()} {
		t.Run(name, func(t *testing.T) {
			transporttest.Run(t, transporttest.Suite{
				World: func(t *testing.T) transporttest.World {
					return newTCPNetwork(t, func(_, endpoint string) transport.Engine {
						return zmtp.New(zmtp.Config{Endpoint: endpoint, Key: key, Heartbeat: time.Second})
					})
				},
			})
		})
	}
}

// closedByNode reports whether the node ends the connection within that time.
func closedByNode(c net.Conn, within time.Duration) bool {
	_ = c.SetReadDeadline(time.Now().Add(within))
	_, err := io.Copy(io.Discard, c)
	ne, ok := errors.AsType[net.Error](err)
	return !ok || !ne.Timeout()
}

// TestOversizedHandshakes: a client that sends too much before it has authenticated is disconnected at once.
func TestOversizedHandshakes(t *testing.T) {
	n := startZMTP(t, "alpha", 1, withKey(clusterkey.New()))
	for name, text := range map[string]string{
		"announces 64 MiB":      greeting("CURVE") + "\x06\x00\x00\x00\x00\x04\x00\x00\x00",
		"announces 1 MiB":       greeting("CURVE") + "\x06\x00\x00\x00\x00\x00\x10\x00\x00" + strings.Repeat("x", 100_000),
		"a HELLO with no end":   greeting("CURVE") + "\x04\xff\x05HELLO" + strings.Repeat("x", 1<<20),
		"message, not command":  greeting("CURVE") + "\x00\x01x",
		"not ZeroMQ, but large": strings.Repeat("x", 1<<20),
	} {
		if !closedByNode(n.Visit(text), 4*time.Second) {
			t.Errorf("%s: the connection stays open", name)
		}
	}
}

// TestOversizedMessage: a client that sends a frame above the limit receives a refusal.
func TestOversizedMessage(t *testing.T) {
	n := startZMTP(t, "alpha", 1)
	ready := "\x04\x1c\x05READY\x0bSocket-Type\x00\x00\x00\x06DEALER"
	c := n.Visit(greeting("NULL") + ready + "\x01\x01\x01\x02\x00\x00\x00\x00\x00\x20\x00\x00")
	_ = c.SetReadDeadline(time.Now().Add(20 * time.Second))
	answer, err := io.ReadAll(c)
	if err != nil || !strings.Contains(string(answer), "\x84\x07") || !strings.Contains(string(answer), "frame of 2097152 bytes") {
		t.Errorf("received %q, %v", answer, err)
	}
}

// TestSilentClient: a connection without a handshake is closed after a few seconds.
func TestSilentClient(t *testing.T) {
	long.Test(t)
	n := startZMTP(t, "alpha", 1)
	if !closedByNode(n.Visit(""), 20*time.Second) {
		t.Error("the connection stays open")
	}
}

// TestVersion30 exchanges messages with a client that speaks ZMTP 3.0 and sends one byte at a time.
func TestVersion30(t *testing.T) {
	n := startZMTP(t, "alpha", 1)
	n.Handle = func(c *engineConn, head, body []byte) {
		_ = c.Send(transport.Packet{Head: append([]byte("\x02re"), head...), Body: body})
	}
	long := strings.Repeat("l", 300)
	sent := greeting("NULL") + "\x04\x19\x05READY\x0bSocket-Type\x00\x00\x00\x03REQ" +
		"\x04\x08\x04PING\x00\x0ax" + "\x01\x02\x01h\x00\x04body" + "\x01\x02\x01h" + "\x02" + string(binary.BigEndian.AppendUint64(nil, 300)) + long
	c := n.Visit("")
	go func() { _, _ = io.Copy(c, iotest.OneByteReader(strings.NewReader(sent))) }()
	want := "\x04\x29\x05READY\x0bSocket-Type\x00\x00\x00\x06ROUTER\x08Identity\x00\x00\x00\x00" +
		"\x04\x06\x04PONGx" + "\x01\x05\x02re\x01h\x00\x04body" + "\x01\x05\x02re\x01h" + "\x02" + string(binary.BigEndian.AppendUint64(nil, 300)) + long
	got := make([]byte, 64+len(want))
	_ = c.SetReadDeadline(time.Now().Add(20 * time.Second))
	if _, err := io.ReadFull(c, got); err != nil || string(got[64:]) != want {
		t.Errorf("got %q, %v; want %q", got[64:], err, want)
	}
}

// TestOneByteAtATime runs all connections between two nodes through proxies that forward single bytes.
func TestOneByteAtATime(t *testing.T) {
	for name, key := range map[string]clusterkey.Key{"null": {}, "curve": clusterkey.New()} {
		t.Run(name, func(t *testing.T) {
			alpha, bravo := startZMTP(t, "alpha", 1, withKey(key)), startZMTP(t, "bravo", 1, withKey(key))
			bravo.SetPeers([]transport.Address{alpha.Address()})
			alpha.SetPeers([]transport.Address{{Name: "bravo", Endpoint: slowProxy(t, bravo.Endpoint())}})
			ours, theirs := alpha.To(bravo), bravo.From(alpha)
			for _, size := range []int{0, 250, 300, 20_000} {
				body := strings.Repeat("x", size)
				ours.Put("question", body)
				theirs.Expect("question", body)
				theirs.Put("answer", body)
				ours.Expect("answer", body)
			}
		})
	}
}

// slowProxy returns the endpoint of a proxy that forwards one connection, byte by byte.
func slowProxy(t *testing.T, target string) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		near, err := l.Accept()
		if err != nil {
			return
		}
		defer near.Close()
		far, err := net.Dial("tcp", strings.TrimPrefix(target, "tcp://"))
		if err != nil {
			return
		}
		defer far.Close()
		go func() {
			_, _ = io.Copy(struct{ io.Writer }{near}, iotest.OneByteReader(far))
			near.Close()
		}()
		_, _ = io.Copy(struct{ io.Writer }{far}, iotest.OneByteReader(near))
	}()
	return "tcp://" + l.Addr().String()
}

// TestHeartbeatsOfDifferentLength: the longer interval of both sides decides when a connection is given up.
func TestHeartbeatsOfDifferentLength(t *testing.T) {
	every := func(d time.Duration) option {
		return func(c *zmtp.Config, _ *transport.Setup) { c.Heartbeat = d }
	}
	alpha, bravo := startZMTP(t, "alpha", 1, every(20*time.Millisecond)), startZMTP(t, "bravo", 1, every(2*time.Second))
	connect(alpha, bravo)
	ours, theirs := alpha.To(bravo), bravo.From(alpha)
	time.Sleep(500 * time.Millisecond) // many intervals of alpha, in which bravo is silent
	ours.Put("still", "open")
	theirs.Expect("still", "open")
}

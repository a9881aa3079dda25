package enginetest

import (
	"crypto/rand"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/zmtp"
)

// runEngine tests what the ZeroMQ engines have in common beyond the contract, without and with a cluster key.
func runEngine(t *testing.T, newEngine constructor) {
	tests := []struct {
		name string
		run  func(*testing.T, constructor, option)
	}{
		{"Sizes", sizes}, {"FlowControl", flowControl}, {"FullQueue", fullQueue}, {"Restart", restart}, {"Moved", moved},
		{"CloseInFlight", closeInFlight}, {"AbandonedDials", abandonedDials}, {"RandomBytes", randomBytes},
		{"OldVersions", oldVersions},
	}
	for mode, key := range map[string]clusterkey.Key{"null": {}, "curve": clusterkey.New()} {
		for _, test := range tests {
			t.Run(mode+"/"+test.name, func(t *testing.T) { test.run(t, newEngine, withKey(key)) })
		}
	}
	t.Run("WrongAddress", func(t *testing.T) { wrongAddress(t, newEngine) })
	t.Run("Endpoints", func(t *testing.T) { endpoints(t, newEngine) })
	t.Run("DifferentKeys", func(t *testing.T) { differentKeys(t, newEngine) })
	t.Run("DrainedPeer", func(t *testing.T) { drainedPeer(t, newEngine) })
}

// sizes sends bodies around the sizes at which their form on the wire changes.
func sizes(t *testing.T, newEngine constructor, key option) {
	alpha, bravo := newEngine.Start(t, "alpha", 1, key), newEngine.Start(t, "bravo", 1, key)
	connect(alpha, bravo)
	ours, theirs := alpha.To(bravo), bravo.From(alpha)
	for _, size := range []int{0, 1, 250, 16<<10 - 1, 16 << 10, 64<<10 + 1, 1 << 20, 1<<20 + 1, 3 << 20} {
		body := strings.Repeat("x", size)
		ours.Put("question", body)
		theirs.Expect("question", body)
		theirs.Put("answer", body)
		ours.Expect("answer", body)
	}
	bravo.To(alpha).Put("mine", "own")
	alpha.From(bravo).Expect("mine", "own")
	large := transport.Packet{Head: []byte("h"), Body: make([]byte, 4<<20)}
	if err := ours.Send(large); !errors.Is(err, transport.ErrTooLarge) {
		t.Errorf("a packet above the limit: %v", err)
	}
}

// flowControl sends much more than the window in both directions at once.
func flowControl(t *testing.T, newEngine constructor, key option) {
	alpha, bravo := newEngine.Start(t, "alpha", 1, key), newEngine.Start(t, "bravo", 1, key)
	connect(alpha, bravo)
	const packets = 130
	body := make([]byte, 300<<10)
	push := func(c *engineConn) {
		for sent := 0; sent < packets; {
			switch err := c.Send(transport.Packet{Head: []byte("h"), Body: body}); {
			case err == nil:
				sent++
			case errors.Is(err, transport.ErrFull):
				time.Sleep(100 * time.Microsecond)
			default:
				t.Error(err)
				return
			}
		}
		for c.Send(transport.Packet{Head: []byte("the"), Body: []byte("end")}) != nil {
			time.Sleep(100 * time.Microsecond)
		}
	}
	ours, theirs := alpha.To(bravo), bravo.From(alpha)
	go push(ours)
	go push(theirs)
	for _, c := range []*engineConn{ours, theirs} {
		c.Expect("the", "end")
		if all := c.Packets(); len(all) != packets+1 || all[packets] != "the|end" {
			t.Errorf("%d packets, the last one %.20q", len(all), all[len(all)-1])
		}
	}
}

// Visit connects to a node without ZeroMQ, and sends a text.
func (n *engineNode) Visit(text string) net.Conn {
	n.t.Helper()
	c, err := net.Dial("tcp", strings.TrimPrefix(n.Endpoint(), "tcp://"))
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { c.Close() })
	_, _ = io.WriteString(c, text)
	return c
}

// greeting is what a ZeroMQ client sends first.
func greeting(mechanism string) string {
	return "\xff\x00\x00\x00\x00\x00\x00\x00\x01\x7f\x03\x00" + mechanism + strings.Repeat("\x00", 52-len(mechanism))
}

// randomBytes: clients that send arbitrary bytes do not disturb the node.
func randomBytes(t *testing.T, newEngine constructor, key option) {
	alpha, bravo := newEngine.Start(t, "alpha", 1, key), newEngine.Start(t, "bravo", 1, key)
	greetings := []string{
		"", "GET / HTTP/1.1\r\n\r\n", greeting("CURVE")[:17], greeting("NULL") + "\x04\xff",
		greeting("NULL") + "\x02\xff\xff\xff\xff\xff\xff\xff\xff", greeting("CURVE") + "\x04\xc8\x05HELLO",
	}
	for i := range 40 {
		noise := make([]byte, 1<<(i%14))
		rand.Read(noise)
		c := alpha.Visit(greetings[i%len(greetings)] + string(noise))
		if i%2 == 0 {
			c.Close()
		}
	}
	connect(alpha, bravo)
	alpha.To(bravo).Put("still", "here")
	bravo.From(alpha).Expect("still", "here")
}

// oldVersions: a node disconnects clients that speak ZMTP 1.0 or 2.0. Nearly any text is a valid start of 1.0.
func oldVersions(t *testing.T, newEngine constructor, key option) {
	n := newEngine.Start(t, "alpha", 1, key)
	for name, text := range map[string]string{
		"1.0":             "\x01\x00\x0a\x00a message",
		"1.0, long form":  "\xff\x00\x00\x00\x00\x00\x00\x00\x01\x00",
		"1.0, versioned":  "\xff\x00\x00\x00\x00\x00\x00\x00\x01\x7f\x00\x05\x01\x00",
		"2.0":             "\xff\x00\x00\x00\x00\x00\x00\x00\x01\x7f\x01\x05\x00\x00",
		"an HTTP request": "GET / HTTP/1.1\r\nHost: alpha\r\nUser-Agent: a health check\r\nAccept: */*\r\n\r\n",
	} {
		if !closedByNode(n.Visit(text), 4*time.Second) { // less than the limit of a handshake
			t.Errorf("%s: the connection stays open", name)
		}
	}
}

// wrongAddress: another peer answers at a peer's endpoint, or none.
func wrongAddress(t *testing.T, newEngine constructor) {
	alpha, charlie := newEngine.Start(t, "alpha", 1), newEngine.Start(t, "charlie", 1)
	charlie.SetPeers([]transport.Address{alpha.Address()})
	alpha.SetPeers([]transport.Address{
		{Name: "bravo", Endpoint: charlie.Endpoint()}, {Name: "delta", Endpoint: "tcp://no-such-host.invalid:1"}, {Name: "echo", Endpoint: "nonsense"},
	})
	for name, want := range map[string]string{"bravo": "this is charlie", "delta": "no-such-host", "echo": "nonsense"} {
		alpha.DialError(name, func(err error) bool {
			return errors.Is(err, transport.ErrUnreachable) && strings.Contains(err.Error(), want)
		})
	}
}

func endpoints(t *testing.T, newEngine constructor) {
	alpha := newEngine.Start(t, "alpha", 1)
	_, err := newEngine.TryStart(t, "bravo", 1, listenAt(alpha.Endpoint()))
	if err == nil || !strings.Contains(err.Error(), alpha.Endpoint()) {
		t.Errorf("a second node at %s: %v", alpha.Endpoint(), err)
	}
	if _, err := newEngine.TryStart(t, "bravo", 1, listenAt("nonsense")); err == nil {
		t.Error("listens at nonsense")
	}
	if _, err := newEngine.TryStart(t, strings.Repeat("n", 256), 1); err == nil {
		t.Error("accepted a name that does not fit into a hello")
	}
	for _, endpoint := range []string{"tcp://*:*", "tcp://127.0.0.1:0"} {
		if n := newEngine.Start(t, "bravo", 1, listenAt(endpoint)); strings.HasSuffix(n.Endpoint(), ":0") {
			t.Errorf("%s: listens at %s", endpoint, n.Endpoint())
		}
	}
}

// differentKeys: nodes with different keys, or with a key on one side only, report the cause.
func differentKeys(t *testing.T, newEngine constructor) {
	for name, keys := range map[string][2]clusterkey.Key{
		"other": {clusterkey.New(), clusterkey.New()}, "none here": {{}, clusterkey.New()}, "none there": {clusterkey.New(), {}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel() // libzmq reports some of these only after a timeout
			alpha, bravo := newEngine.Start(t, "alpha", 1, withKey(keys[0])), newEngine.Start(t, "bravo", 1, withKey(keys[1]))
			connect(alpha, bravo)
			err := alpha.DialError("bravo", func(error) bool { return true })
			_, own := alpha.Engine.(*zmtp.Engine) // libzmq reports some of these only as a timeout
			if !errors.Is(err, transport.ErrUnreachable) || own && !strings.Contains(err.Error(), "key") {
				t.Error(err)
			}
		})
	}
}

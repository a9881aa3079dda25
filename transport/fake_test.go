package transport

import (
	"bytes"
	"sync"
	"testing"
	"testing/synctest"
)

// fakeEngine is an engine whose connections the test controls.
type fakeEngine struct{ setup Setup }

func (e *fakeEngine) Start(s Setup) error { e.setup = s; return nil }
func (e *fakeEngine) SetPeers([]Address)  {}
func (e *fakeEngine) Close() error        { return nil }

// open opens a connection to the messenger under test.
func (e *fakeEngine) open(r Remote) *fakeConn {
	c := &fakeConn{}
	c.Receiver = e.setup.OnOpen(c, r)
	return c
}

// fakeConn records the packets that the messenger sends. The test delivers packets to it
// through the Receiver.
type fakeConn struct {
	Receiver
	mu      sync.Mutex
	refusal error // returned by Send, if not nil
	backlog int
	sent    []Packet
	onSend  func(kind) // called during Send, if not nil
}

func (c *fakeConn) Send(packets ...Packet) error {
	c.mu.Lock()
	onSend := c.onSend
	c.mu.Unlock()
	if onSend != nil {
		onSend(kind(packets[0].Head[0]))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.refusal != nil {
		return c.refusal
	}
	for _, p := range packets {
		c.sent = append(c.sent, Packet{bytes.Clone(p.Head), p.Body})
	}
	return nil
}

func (c *fakeConn) Backlog() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.backlog
}

func (c *fakeConn) setOnSend(f func(kind)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.onSend = f
}

// set changes the results of Send and Backlog.
func (c *fakeConn) set(refusal error, backlog int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refusal, c.backlog = refusal, backlog
}

// deliver passes a packet to the messenger.
func (c *fakeConn) deliver(k kind, id uint64, value uint32, subject string, body ...byte) {
	c.Receive(rawHead(k, id, value, subject), body)
}

// heads returns the heads of the packets that were sent since the last call.
func (c *fakeConn) heads(t testing.TB) (heads []head) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.sent {
		h, err := parseHead(p.Head)
		if err != nil {
			t.Fatal(err)
		}
		heads = append(heads, h)
	}
	c.sent = nil
	return heads
}

// kinds returns the kinds of the packets that were sent since the last call.
func (c *fakeConn) kinds(t testing.TB) (kinds []kind) {
	t.Helper()
	for _, h := range c.heads(t) {
		kinds = append(kinds, h.kind)
	}
	return kinds
}

// harness is the messenger of node alpha with one peer, bravo, and a connection in each
// direction.
type harness struct {
	*Messenger
	t                testing.TB
	engine           *fakeEngine
	dialed, accepted *fakeConn
}

func newHarness(t testing.TB, c Config) *harness {
	t.Helper()
	e := &fakeEngine{}
	c.Name, c.Engine = "alpha", e
	m, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = m.Close() })
	m.SetPeers([]Address{{Name: "bravo", Endpoint: "there"}})
	bravo := Identity{"bravo", 7}
	return &harness{m, t, e, e.open(Remote{Identity: bravo, Dialed: true}), e.open(Remote{Identity: bravo})}
}

// rawHead encodes the head of a packet.
func rawHead(k kind, id uint64, value uint32, subject string) []byte {
	head, _ := packet{kind: k, id: id, value: value, subject: subject}.appendHead(nil)
	return head
}

// runVirtual runs a test with a harness in virtual time.
func runVirtual(t *testing.T, c Config, f func(*testing.T, *harness)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { f(t, newHarness(t, c)) })
}

package peering

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/leak"
	"github.com/kith-go/kith/transport"
)

func TestMain(m *testing.M) { leak.Main(m) }

const maxPacket = 3 << 20

// end is one end of a connection in memory. Its packets are recorded.
type end struct {
	*Session
	packets []transport.Packet
	closed  error
}

func (*end) Wake()  {}
func (*end) Close() {}

func (e *end) Receive(head, body []byte) {
	e.packets = append(e.packets, transport.Packet{Head: bytes.Clone(head), Body: body})
}

func (e *end) Closed(err error) { e.closed = err }

// newEnd returns the end of the node with this name. If dialed is set, the node has dialed that peer.
func newEnd(t testing.TB, name, dialed string) *end {
	e := new(end)
	n, err := NewNode(Config{Heartbeat: time.Hour}, transport.Setup{
		Self: transport.Identity{Name: name, Incarnation: 1}, MaxPacket: maxPacket, MaxBacklog: 1 << 30, Log: slog.New(slog.DiscardHandler),
		OnOpen: func(transport.Conn, transport.Remote) transport.Receiver { return e },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.Close)
	n.peers["alpha"], n.peers["bravo"] = &peer{}, &peer{}
	e.Session = n.newSession(e, "")
	if e.dialed = dialed; dialed != "" {
		e.out.urgent = []Message{{Frame: AppendHello(make([]byte, Headroom), Greeting{From: n.setup.Self, To: dialed})}}
	}
	return e
}

// put delivers a message of one or two frames.
func (e *end) put(first, second []byte, two bool) error {
	if err := e.Frame(first, two); err != nil || !two {
		return err
	}
	if e.InMessage() {
		return e.Frame(second, false)
	}
	room, err := e.Room(len(second))
	if err == nil {
		copy(room, second)
		e.Second()
	}
	return err
}

// transfer delivers everything that one end sends to the other one.
func transfer(t testing.TB, from, to *end) {
	t.Helper()
	for batch := from.Next(); len(batch) > 0; batch = from.Next() {
		for _, m := range batch {
			if err := to.put(m.Frame[Headroom:], m.Body, m.Two); err != nil {
				t.Fatal(err)
			}
		}
		from.Done(batch)
	}
}

// connect returns both ends of an open connection.
func connect(t testing.TB) (alpha, bravo *end) {
	alpha, bravo = newEnd(t, "alpha", "bravo"), newEnd(t, "bravo", "")
	transfer(t, alpha, bravo)
	transfer(t, bravo, alpha)
	if alpha.in.receiver == nil || bravo.in.receiver == nil {
		t.Fatal("not open after hello and welcome")
	}
	return alpha, bravo
}

func TestPackets(t *testing.T) {
	alpha, bravo := connect(t)
	var sent []transport.Packet
	for i, size := range []int{0, 1, 100, bundleSize, LargeBody - 1, LargeBody, partSize, partSize + 1, 2*partSize + 5, 3} {
		p := transport.Packet{Head: []byte(strings.Repeat("h", 1+i)), Body: bytes.Repeat([]byte{byte(i)}, size)}
		sent = append(sent, p)
		if err := alpha.Send(p); err != nil {
			t.Fatal(err)
		}
	}
	transfer(t, alpha, bravo)
	if len(bravo.packets) != len(sent) {
		t.Fatalf("%d packets arrived, %d were sent", len(bravo.packets), len(sent))
	}
	for i, p := range bravo.packets {
		if !bytes.Equal(p.Head, sent[i].Head) || !bytes.Equal(p.Body, sent[i].Body) {
			t.Errorf("packet %d arrived with a head of %d and a body of %d bytes", i, len(p.Head), len(p.Body))
		}
	}
	if n := alpha.Backlog(); n != 0 {
		t.Errorf("the backlog is %d after everything was sent", n)
	}
}

// TestWindow: without acknowledgements, a session sends only a window.
func TestWindow(t *testing.T) {
	alpha, bravo := connect(t)
	const packets = 40
	for range packets {
		if err := alpha.Send(transport.Packet{Head: []byte("h"), Body: make([]byte, partSize)}); err != nil {
			t.Fatal(err)
		}
	}
	for rounds := 0; len(bravo.packets) < packets; rounds++ {
		before := len(bravo.packets)
		transfer(t, alpha, bravo)
		if n := len(bravo.packets) - before; n == 0 || n > window/partSize+1 {
			t.Fatalf("round %d: %d packets of 1 MiB were sent without an acknowledgement", rounds, n)
		}
		transfer(t, bravo, alpha) // acknowledgements
	}
}

// TestManyHeartbeats: while many heartbeats wait, further ones are dropped, but no acknowledgement.
func TestManyHeartbeats(t *testing.T) {
	alpha, bravo := connect(t)
	for range 2 * maxUrgent {
		bravo.pulse(false, false)
	}
	if err := alpha.Send(transport.Packet{Head: []byte("h"), Body: make([]byte, window/4)}); err != nil {
		t.Fatal(err)
	}
	transfer(t, alpha, bravo)
	if n := len(bravo.out.urgent); n != maxUrgent+1 {
		t.Errorf("%d urgent messages wait, want %d heartbeats and an acknowledgement", n, maxUrgent)
	}
	transfer(t, bravo, alpha)
	if alpha.out.acked == 0 {
		t.Error("no acknowledgement arrived")
	}
}

// TestWelcomeFirst: no heartbeat precedes the welcome.
func TestWelcomeFirst(t *testing.T) {
	bravo := newEnd(t, "bravo", "")
	if err := bravo.node.register(bravo.Session, Greeting{From: transport.Identity{Name: "alpha", Incarnation: 1}, To: "bravo"}); err != nil {
		t.Fatal(err)
	}
	bravo.pulse(false, false)
	if sent := bravo.Next(); len(sent) != 2 || sent[0].Frame[Headroom] != FrameWelcome || sent[1].Frame[Headroom] != FrameBeat {
		t.Errorf("sent %v, want a welcome and a heartbeat", sent)
	}
}

// TestSmallBodiesAreCopied: a small body does not keep the memory of a bundle alive.
func TestSmallBodiesAreCopied(t *testing.T) {
	_, bravo := connect(t)
	bundle := []byte{FrameBundle}
	for range 100 {
		bundle = transport.AppendPacket(bundle, transport.Packet{Head: []byte("\x01"), Body: bytes.Repeat([]byte("b"), 100)})
	}
	if err := bravo.put(bundle, nil, false); err != nil || len(bravo.packets) != 100 {
		t.Fatal(len(bravo.packets), err)
	}
	clear(bundle)
	for _, p := range bravo.packets {
		if len(p.Body) != 100 || p.Body[0] != 'b' || cap(p.Body) > 128 {
			t.Fatalf("the body %q has room for %d bytes", p.Body, cap(p.Body))
		}
	}
}

// FuzzSession gives a session three messages, which may be parts of one packet.
func FuzzSession(f *testing.F) {
	bundle := transport.AppendPacket([]byte{FrameBundle}, transport.Packet{Head: []byte("\x01head"), Body: []byte("body")})
	single := append([]byte{FrameSingle, 0, 0, 0, 8}, "\x01head"...)
	none := []byte(nil)
	f.Add(true, bundle, none, transport.AppendPacket(bundle, transport.Packet{Head: []byte("\x02")}), none, []byte{FrameBeat}, none)
	f.Add(true, single, []byte("1234"), []byte{FramePart}, []byte("56"), []byte{FramePart}, []byte("78"))
	f.Add(true, single, []byte("12345678"), bundle, none, []byte{FramePart}, []byte("9"))
	f.Add(true, []byte{FrameBundle, 0, 1, 0xff, 0xff, 0xff, 0xff, 1}, none, []byte{FrameSingle, 0xff, 0xff, 0xff, 0xff, 1}, []byte("x"), []byte{255}, none)
	f.Add(false, []byte("\x01head"), []byte("body"), []byte("\x02"), none, []byte{FrameAck}, none)
	f.Add(false, none, []byte("\x01head"), []byte("\x02"), none, none, []byte{FrameAck})
	f.Fuzz(func(t *testing.T, peer bool, first1, second1, first2, second2, first3, second3 []byte) {
		e := newEnd(t, "bravo", "")
		if peer {
			hello := AppendHello(nil, Greeting{From: transport.Identity{Name: "alpha", Incarnation: 1}, To: "bravo"})
			if err := e.put(hello, nil, false); err != nil {
				t.Fatal(err)
			}
		}
		for _, m := range [][2][]byte{{first1, second1}, {first2, second2}, {first3, second3}} {
			err := e.put(m[0], m[1], len(m[1]) > 0)
			if cap(e.in.body) > 2*maxPacket {
				t.Fatalf("allocated %d bytes", cap(e.in.body))
			}
			if err != nil {
				break
			}
		}
		for _, p := range e.packets {
			if len(p.Head) == 0 || p.Head[0] >= ownFrames || len(p.Head) > transport.MaxHead || p.Size() > maxPacket {
				t.Fatalf("delivered %q", p)
			}
		}
	})
}

func TestGreetings(t *testing.T) {
	want := Greeting{From: transport.Identity{Name: "älpha", Incarnation: 1<<63 + 5}, Heartbeat: 1500 * time.Millisecond, To: "bravo"}
	hello := AppendHello(nil, want)
	if got, err := ParseGreeting(append(hello, "of a later version"...)); got != want || err != nil {
		t.Errorf("hello: %+v, %v", got, err)
	}
	want.To = ""
	if got, err := ParseGreeting(AppendWelcome(nil, want)); got != want || err != nil {
		t.Errorf("welcome: %+v, %v", got, err)
	}
	for n := range len(hello) - 1 - 9 { // the cluster ID and the abilities are not required
		if _, err := ParseGreeting(hello[:n]); !errors.Is(err, errFrame) {
			t.Errorf("the first %d bytes: %v", n, err)
		}
	}
	hello[1]++
	if _, err := ParseGreeting(hello); !errors.Is(err, errVersion) {
		t.Errorf("another version: %v", err)
	}
}

func TestRefusal(t *testing.T) {
	r, err := ParseRefusal(Refusal(refuse(RefusedReceiver, "this is \xffcharlie%s", strings.Repeat("!", 4096))))
	if err != nil || r.Reason != RefusedReceiver || !strings.Contains(r.Error(), "this is ?charlie!!") || len(r.Text) > maxRefusal {
		t.Errorf("%v, %v", r, err)
	}
	if r := Refusal(errors.New("connection reset")); r != nil {
		t.Errorf("an error of the network is refused with %q", r)
	}
}

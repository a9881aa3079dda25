package peering

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/transport"
)

// putFrames delivers a message of a client.
func (e *end) putFrames(frames ...string) error {
	for i, frame := range frames {
		if err := e.Frame([]byte(frame), i < len(frames)-1); err != nil {
			return err
		}
	}
	return nil
}

// sent returns the frames of the messages that wait.
func (e *end) sent() (messages [][]string) {
	for batch := e.Next(); len(batch) > 0; batch = e.Next() {
		for _, m := range batch {
			frames := append(slices.Collect(m.Envelope.Frames()), string(m.Frame[Headroom:]))
			if m.Two {
				frames = append(frames, string(m.Body))
			}
			messages = append(messages, frames)
		}
		e.Done(batch)
	}
	return messages
}

// replyTo answers a request that the receiver got with the status ok and its body.
func (e *end) replyTo(t testing.TB, p transport.Packet) {
	head := appendHead(nil, kindReply, 0, []byte("ok"))
	setPacketID(head, packetID(p.Head))
	if err := e.Send(transport.Packet{Head: head, Body: p.Body}); err != nil {
		t.Fatal(err)
	}
}

// A client answers no pings, so a flush ends when the packets before it have been sent.
func TestFlushToClient(t *testing.T) {
	e := newEnd(t, "bravo", "")
	if err := e.putFrames("id", "", "subject", "body"); err != nil {
		t.Fatal(err)
	}
	if !wakeup.IsClosed(e.Flush()) {
		t.Error("a flush waits, although nothing is queued")
	}

	e.replyTo(t, e.packets[0])
	done := e.Flush()
	if wakeup.IsClosed(done) {
		t.Error("a flush ends before the reply is sent")
	}
	if got := e.sent(); len(got) != 1 || !wakeup.IsClosed(done) {
		t.Errorf("the client got %q; the flush has ended: %v", got, wakeup.IsClosed(done))
	}
}

// FuzzPlainRequest: every plain request gets exactly one answer, in its envelope, and the messenger
// gets only heads that it accepts.
func FuzzPlainRequest(f *testing.F) {
	f.Add("id", "area", "{}", "timeout=2s|leader=db")
	f.Add("\x00\x80\x00\x00\x29", "über", "", "shard=users")
	f.Add("\x82", "", "", "")
	f.Add("1", "a\xff", "x", "node=")
	f.Add("1", "a", "x", "timeout=1ns|timeout=9999999h")
	f.Add("1", "a", "x", "node=a|leader=\xff|=")
	f.Fuzz(func(t *testing.T, id, subject, body, options string) {
		if id == "" || len(id) > 255 || !isPlain([]byte(subject)) {
			return
		}
		frames := []string{id, "", subject, body}
		if options != "" {
			frames = append(frames, strings.Split(options, "|")...)
		}

		e := newEnd(t, "bravo", "")
		if err := e.putFrames(frames...); err != nil {
			t.Fatal(err)
		}
		want := statusInvalid
		for _, p := range e.packets {
			err := transport.CheckRequest(append([]byte{kindRequest}, p.Head[1:]...))
			hasLimit := !bytes.Equal(p.Head[10:14], make([]byte, 4))
			wantsLimit := slices.ContainsFunc(frames[4:], func(option string) bool { return strings.HasPrefix(option, "timeout=") })
			if err != nil || hasLimit != wantsLimit || p.Head[0] != kindPlainRequest || string(subjectOf(p.Head)) != subject || string(p.Body) != body {
				t.Fatalf("the messenger got %q: %v", p, err)
			}
			e.replyTo(t, p)
			e.replyTo(t, p)
			want = "ok"
		}

		if got := e.sent(); len(got) != 1 || len(got[0]) != 4 || !slices.Equal(got[0][:3], []string{id, "", want}) {
			t.Fatalf("the client got %q", got)
		}
		if !e.IsIdleClient() {
			t.Error("the session keeps the request")
		}
	})
}

// FuzzClientFrames gives a session any frames, from any socket.
func FuzzClientFrames(f *testing.F) {
	f.Add("REQ", "abcd||\x01\x00\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x00\x01a|body;|subject")
	f.Add("DEALER", "id||\x04\x00\x80\x00\x00\x00\x00\x00\x00\x01;\x07|;|||;\x85")
	f.Add("SUB", "\x01news;\x00news;;\x01\xff|x")
	f.Fuzz(func(t *testing.T, socketType, messages string) {
		e := newEnd(t, "bravo", "")
		e.SetSocketType(socketType)
		for message := range strings.SplitSeq(messages, ";") {
			if err := e.putFrames(strings.Split(message, "|")...); err != nil {
				e.Refusal(err)
				break
			}
			if _, isNode := e.Remote(); isNode && !e.out.toClient {
				return // the frames of nodes need Room and Second
			}
		}

		for _, p := range e.packets {
			if len(p.Head) == 0 || p.Head[0] >= ownFrames || len(p.Head) > transport.MaxHead {
				t.Fatalf("delivered %q", p)
			}
			e.replyTo(t, p)
		}
		e.probe()
		if e.sent(); len(e.client.requests)+len(e.client.ids) > 0 {
			t.Errorf("the session keeps %v", e.client.requests)
		}
	})
}

// TestClientThatDoesNotRead: no answer is dropped, and the connection ends before envelopes fill the memory.
func TestClientThatDoesNotRead(t *testing.T) {
	e := newEnd(t, "bravo", "")
	e.node.setup.MaxBacklog = 1
	address := strings.Repeat("a", maxEnvelope-4)

	for range maxUnread/maxEnvelope + 2 {
		if err := e.putFrames(address, "", "subject"); errors.Is(err, transport.ErrOverloaded) {
			return
		}
		e.replyTo(t, e.packets[0])
		e.packets = e.packets[:0]
	}
	t.Errorf("the connection stays open with %d bytes waiting", e.Backlog())
}

// TestProbe: a socket with ZMQ_PROBE_ROUTER begins with an empty message, which gets no answer.
func TestProbe(t *testing.T) {
	e := newEnd(t, "bravo", "")
	e.SetSocketType("REQ")
	if err := errors.Join(e.putFrames(""), e.putFrames("", "subject", "body")); err != nil {
		t.Fatal(err)
	}
	e.replyTo(t, e.packets[0])
	if got := e.sent(); len(got) != 1 || !slices.Equal(got[0], []string{"", "ok", "body"}) {
		t.Errorf("the client got %q", got)
	}
}

// TestGreetingAbilities: the greeting of 0.13.0, which ends with the filler, announces nothing.
func TestGreetingAbilities(t *testing.T) {
	welcome := Greeting{From: transport.Identity{Name: "alpha"}, Abilities: 1<<63 | 5}
	hello, ofCluster := welcome, welcome
	hello.To, ofCluster.To, ofCluster.ClusterID = "bravo", "bravo", "c1"

	for want, frame := range map[Greeting][]byte{
		welcome: AppendWelcome(nil, welcome), hello: AppendHello(nil, hello), ofCluster: AppendHello(nil, ofCluster),
	} {
		if got, err := ParseGreeting(append(frame, "a later field"...)); got != want {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
		want.Abilities = 0
		if got, err := ParseGreeting(frame[:len(frame)-8]); got != want {
			t.Errorf("without abilities: got %+v, %v; want %+v", got, err, want)
		}
	}
}

// TestHeartbeatsOnlyToBinaryClients: other clients would take a heartbeat for an answer or a publication.
func TestHeartbeatsOnlyToBinaryClients(t *testing.T) {
	binary := appendHead(nil, kindSend, 0, []byte("a"))
	for name, tc := range map[string]struct {
		socket   string
		messages [][]string
		want     int
	}{
		"binary":          {"DEALER", [][]string{{string(binary)}}, 1},
		"plain":           {"DEALER", [][]string{{"", "subject", ""}}, 0},
		"plain and later": {"DEALER", [][]string{{"", "subject", ""}, {string(binary)}}, 0},
		"broker":          {"DEALER", [][]string{{"address", "", string(binary)}}, 0},
		"subscriber":      {"SUB", [][]string{{"\x01"}}, 0},
	} {
		e := newEnd(t, "bravo", "")
		e.SetSocketType(tc.socket)
		for _, m := range tc.messages {
			if err := e.putFrames(m...); err != nil {
				t.Fatal(err)
			}
		}

		e.pulse(false, true)
		if got := e.sent(); len(got) != tc.want || len(e.packets) != len(tc.messages) {
			t.Errorf("%s: sent %q after %d packets", name, got, len(e.packets))
		}
	}
}

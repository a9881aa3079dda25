package acomm

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/kith-go/kith/internal/testutil/leak"
)

func TestMain(m *testing.M) { leak.Main(m) }

// socketDir returns a directory with a short name, as sockets need.
func socketDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "acomm")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

func TestFrames(t *testing.T) {
	var b bytes.Buffer
	if err := WriteFrame(&b, []byte(`{"a":1}`)); err != nil || b.String() != "\x00\x00\x00\x07{\"a\":1}" {
		t.Fatalf("wrote %q, %v", b.String(), err)
	}
	if got, err := ReadFrame(iotest.OneByteReader(&b)); string(got) != `{"a":1}` || err != nil {
		t.Errorf("read %q, %v", got, err)
	}
	for data, want := range map[string]string{
		"":                   "reading the length of a message: EOF",
		"\x00\x00":           "reading the length of a message: unexpected EOF",
		"\x00\x00\x00\x05ab": "after 2 of 5 bytes: unexpected EOF",
		"\xff\xff\xff\xffab": "the message has 4294967295 bytes, more than the limit of 67108864",
	} {
		if _, err := ReadFrame(strings.NewReader(data)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", data, err)
		}
	}
}

// The memory for a message grows with what arrives, not with what its length announces.
func TestLengthIsNotTrusted(t *testing.T) {
	used := testing.Benchmark(func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			_, _ = ReadFrame(strings.NewReader("\x03\xff\xff\xff{}"))
		}
	}).AllocedBytesPerOp()
	if used > 1<<20 {
		t.Errorf("%d bytes of memory for a message of 2 bytes", used)
	}
}

func TestDecodeRequest(t *testing.T) {
	for data, want := range map[string]string{
		`{"id":"1","task":"T","responsehook":{"Scheme":"unix","Path":"/a"},"args":{"b":[1]},"more":1}`: "",
		`{"ID":"1","task":"T","responsehook":{}}`:                                                      "",
		`{"task":"T","responsehook":{}}`:                                                               "missing id",
		`{"id":"1","responsehook":{}}`:                                                                 "missing task",
		`{"id":"1","task":"T"}`:                                                                        "missing response hook",
		`nonsense`:                                                                                     "missing id",
		`{"id":"1","task":"T","responsehook":"unix:///a"}`:                                             "json: cannot unmarshal string into Go struct field Request.responsehook of type url.URL",
	} {
		got := ""
		if _, err := DecodeRequest([]byte(data)); err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: %q", data, got)
		}
	}
}

func TestEncodings(t *testing.T) {
	for want, v := range map[string]any{
		`{"error":"","id":"","result":null,"stream_url":null}`:  Response{},
		`{"id":"1","task":"T","responsehook":{"Scheme":"unix",`: Request{ID: "1", Task: "T", ResponseHook: UnixURL("/a")},
		`"Path":"/a"`: UnixURL("/a"),
	} {
		if got, err := json.Marshal(v); err != nil || !strings.Contains(string(got), want) {
			t.Errorf("%s, %v; want %s", got, err, want)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte("\x00\x00\x00\x02{}"))
	f.Add([]byte("\x00\x00\x00\x20{\"id\":\"1\",\"task\":\"T\",\"args\":[]}"))
	f.Fuzz(func(t *testing.T, data []byte) {
		payload, err := ReadFrame(bytes.NewReader(data))
		if err != nil {
			return
		}
		request, err := DecodeRequest(payload)
		if err != nil {
			return
		}
		again, err := json.Marshal(request)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := DecodeRequest(again); err != nil {
			t.Errorf("%s became %s: %v", payload, again, err)
		}
	})
}

// echo accepts requests and answers them at their hooks with their arguments.
func echo(payload []byte) (Response, func()) {
	r, err := DecodeRequest(payload)
	if err != nil {
		return Response{ID: r.ID, Error: err.Error()}, nil
	}
	return Response{ID: r.ID}, func() {
		_ = Send(context.Background(), r.ResponseHook, Response{ID: r.ID, Result: r.Args})
	}
}

// start starts an echo server and a tracker.
func start(t *testing.T) (*Server, *Tracker) {
	t.Helper()
	dir := socketDir(t)
	server, err := ByUmask.Serve(filepath.Join(dir, "echo.sock"), echo)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Close)
	tracker := NewTracker(filepath.Join(dir, "response", "test.sock"), slog.New(slog.DiscardHandler))
	if err := tracker.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { tracker.Stop(context.Background()) })
	return server, tracker
}

func TestRequestAndResponse(t *testing.T) {
	server, tracker := start(t)
	to := UnixURL(server.listener.Addr().String())
	responses := make(chan Response, 1)
	if err := tracker.Track("1", 0, func(r Response) { responses <- r }); err != nil {
		t.Fatal(err)
	}
	if err := tracker.Track("1", 0, nil); err == nil {
		t.Error("tracked an ID twice")
	}
	request := Request{ID: "1", Task: "T", ResponseHook: tracker.URL(), Args: json.RawMessage(`{"a":1}`)}
	if err := Send(t.Context(), to, request); err != nil {
		t.Fatal(err)
	}
	if r := <-responses; string(r.Result) != `{"a":1}` || r.Error != "" {
		t.Errorf("got %+v", r)
	}
	if err := Send(t.Context(), to, Request{ID: "1", Task: "T"}); err == nil || err.Error() != "missing response hook" {
		t.Errorf("got %v", err)
	}
	if err := Send(t.Context(), UnixURL("/missing"), request); err == nil || errors.Is(err, ErrNoAck) {
		t.Errorf("got %v", err)
	}
}

// A client that writes a message in two parts, divided anywhere, gets the same acknowledgement.
func TestFragmentedMessages(t *testing.T) {
	server, tracker := start(t)
	payload, err := json.Marshal(Request{ID: "x", Task: "T", ResponseHook: tracker.URL()})
	if err != nil {
		t.Fatal(err)
	}
	var frame bytes.Buffer
	if err := WriteFrame(&frame, payload); err != nil {
		t.Fatal(err)
	}
	for at := range frame.Len() {
		conn, err := net.Dial("unix", server.listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		_, _ = conn.Write(frame.Bytes()[:at])
		time.Sleep(time.Millisecond / 4) // so that the server reads the first part alone, most of the time
		_, _ = conn.Write(frame.Bytes()[at:])
		if ack, err := ReadFrame(conn); string(ack) != `{"error":"","id":"x","result":null,"stream_url":null}` {
			t.Errorf("divided at %d: %s, %v", at, ack, err)
		}
		conn.Close()
	}
}

// A message that announces too much is refused at once.
func TestHugeMessageRefused(t *testing.T) {
	server, _ := start(t)
	conn, err := net.Dial("unix", server.listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, _ = conn.Write([]byte("\xff\xff\xff\xff{"))
	if ack, err := ReadFrame(conn); err != nil || !strings.Contains(string(ack), "more than the limit") {
		t.Errorf("%s, %v", ack, err)
	}
}

func TestTimeout(t *testing.T) {
	_, tracker := start(t)
	responses := make(chan Response, 1)
	if err := tracker.Track("1", time.Millisecond, func(r Response) { responses <- r }); err != nil {
		t.Fatal(err)
	}
	if r := <-responses; r.Error != "response timeout" {
		t.Errorf("got %+v", r)
	}
	ended, end := context.WithCancel(t.Context())
	end()
	if err := tracker.Track("2", time.Hour, func(r Response) { responses <- r }); err != nil {
		t.Fatal(err)
	}
	tracker.Stop(ended)
	if r := <-responses; r.Error == "" {
		t.Errorf("got %+v", r)
	}
	if err := tracker.Track("3", 0, nil); err == nil {
		t.Error("tracked a request after Stop")
	}
}

func TestListenReplacesOnlyStaleSockets(t *testing.T) {
	path := filepath.Join(socketDir(t), "a", "b.sock")
	first, err := Listen(path)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Listen(path); err == nil || Stale(path) {
		t.Errorf("replaced the socket of a process that listens: %v", err)
	}
	first.SetUnlinkOnClose(false) // as after SIGKILL
	first.Close()
	if !Stale(path) {
		t.Error("the socket is not stale")
	}
	second, err := Listen(path)
	if err != nil {
		t.Fatal(err)
	}
	second.Close()
	if err := os.WriteFile(path, []byte("text"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Listen(path); err == nil || Stale(path) {
		t.Errorf("replaced a file: %v", err)
	}
}

func TestStream(t *testing.T) {
	_, tracker := start(t)
	dir := socketDir(t)
	server := httptest.NewServer(StreamHandler(func(u *url.URL) bool { return filepath.Dir(u.Path) == dir }))
	defer server.Close()
	base, err := url.Parse(server.URL + "/stream")
	if err != nil {
		t.Fatal(err)
	}
	stream, err := tracker.Offer(dir, io.NopCloser(strings.NewReader("some data")))
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		from   *url.URL
		status int
		body   string
	}{
		{stream, http.StatusOK, "some data"},
		{stream, http.StatusInternalServerError, "failed to stream data\n"}, // only the first client gets it
		{UnixURL("/other/socket"), http.StatusBadRequest, "invalid addr\n"},
	} {
		response, err := http.Get(HTTPStreamURL(base, test.from).String())
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		response.Body.Close()
		if response.StatusCode != test.status || string(body) != test.body || err != nil {
			t.Errorf("%s: %s, %q, %v", test.from, response.Status, body, err)
		}
	}
	http.DefaultClient.CloseIdleConnections()
}

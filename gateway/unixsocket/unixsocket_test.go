package unixsocket

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/base/safefile"
	"github.com/kith-go/kith/internal/net/acomm"
	"github.com/kith-go/kith/internal/testutil/leak"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/transport"
)

func TestMain(m *testing.M) { leak.Main(m) }

// machine is a socket directory with the gateway of a node.
type machine struct {
	dir     string
	http    string // URL of the HTTP entry
	tracker *acomm.Tracker
	stop    func() error // ends the gateway and returns its error
}

// startMachine serves node at a directory of its own.
func startMachine(t *testing.T, node Node, options ...func(*Options)) machine {
	t.Helper()
	dir, err := os.MkdirTemp("", "kith") // sockets need short names
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	o := Options{Dir: dir, HTTP: ln, Logger: slog.New(slog.NewTextHandler(t.Output(), nil))}
	for _, set := range options {
		set(&o)
	}
	ctx, cancel := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() {
		served <- Serve(ctx, node, o)
		close(served)
	}()
	m := machine{dir: dir, http: "http://" + ln.Addr().String(), tracker: acomm.NewTracker(filepath.Join(dir, "client.sock"), slog.New(slog.DiscardHandler))}
	m.stop = func() error { cancel(); return <-served }
	t.Cleanup(func() { _ = m.stop() })
	if err := m.tracker.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.tracker.Stop(t.Context()) })
	m.await(t, "coordinator/"+node.Name()+".sock", true)
	return m
}

// await waits until a server listens at the socket, or until the socket is removed.
func (m machine) await(t *testing.T, socket string, listens bool) {
	t.Helper()
	wait.Until(t, socket, func() bool {
		conn, err := net.Dial("unix", filepath.Join(m.dir, socket))
		if err == nil {
			conn.Close()
		}
		return listens && err == nil || !listens && errors.Is(err, fs.ErrNotExist)
	})
}

// call sends a request to a socket and returns the response, or the error of the acknowledgement.
func (m machine) call(t *testing.T, socket, task, args string) (acomm.Response, error) {
	t.Helper()
	id, responses := acomm.NewID(), make(chan acomm.Response, 1)
	if err := m.tracker.Track(id, 0, func(r acomm.Response) { responses <- r }); err != nil {
		t.Fatal(err)
	}
	request := acomm.Request{ID: id, Task: task, ResponseHook: m.tracker.URL(), Args: json.RawMessage(args)}
	if err := acomm.Send(t.Context(), acomm.UnixURL(filepath.Join(m.dir, socket)), request); err != nil {
		m.tracker.Forget(id)
		return acomm.Response{}, err
	}
	return <-responses, nil
}

// refusal returns the error with which alpha's coordinator refuses a task. It retries if the search
// for a node takes longer than ackDelay, because the error is in the response then.
func (m machine) refusal(t *testing.T, task string) (err error) {
	t.Helper()
	wait.Until(t, "the refusal of "+task, func() bool {
		var got acomm.Response
		if got, err = m.call(t, "coordinator/alpha.sock", task, `{}`); err == nil && got.Error == "" {
			t.Fatalf("task %q has run: %+v", task, got)
		}
		return err != nil
	})
	return err
}

// offer starts a provider with one task, which answers with the result, or with the error if that is not empty.
func (m machine) offer(t *testing.T, socket, result, failure string) *acomm.Server {
	t.Helper()
	server, err := acomm.ByUmask.Serve(filepath.Join(m.dir, socket), func(payload []byte) (acomm.Response, func()) {
		r, err := acomm.DecodeRequest(payload)
		if err != nil {
			return acomm.Response{ID: r.ID, Error: err.Error()}, nil
		}
		return acomm.Response{ID: r.ID}, func() {
			response := acomm.Response{ID: r.ID, Result: json.RawMessage(result), Error: failure}
			if result == "stream" {
				response.Result = nil
				response.StreamURL, _ = m.tracker.Offer(filepath.Join(m.dir, "streams", "test"), io.NopCloser(strings.NewReader(string(r.Args))))
			}
			_ = acomm.Send(context.Background(), r.ResponseHook, response)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Close)
	return server
}

func TestFunctionsAtSockets(t *testing.T) {
	t.Parallel()
	node := kithtest.Start(t, 1, kithtest.Options{}).Node("alpha")
	functions := map[string]transport.Handler{
		"echo": func(_ context.Context, r transport.Message) (transport.Message, error) {
			return transport.Message{Body: r.Body}, nil
		},
		"text": func(context.Context, transport.Message) (transport.Message, error) {
			return transport.Message{Body: []byte(`not "JSON"`)}, nil
		},
		"fail": func(context.Context, transport.Message) (transport.Message, error) {
			return transport.Message{}, errors.New("missing guest_id")
		},
		"data": func(context.Context, transport.Message) (transport.Message, error) {
			return transport.Message{Header: transport.Header{transport.ContentType: streamType}, Body: []byte("\x00\xff")}, nil
		},
		"binary": func(context.Context, transport.Message) (transport.Message, error) {
			return transport.Message{Body: []byte("\x00\xff")}, nil
		},
		"panic": func(context.Context, transport.Message) (transport.Message, error) { panic("on purpose") },
		"a/b":   func(context.Context, transport.Message) (transport.Message, error) { return transport.Message{}, nil },
	}
	for subject, fn := range functions {
		if err := node.Handle(subject, fn, transport.Priority(40)); err != nil {
			t.Fatal(err)
		}
	}
	m := startMachine(t, node)
	for task, want := range map[string]acomm.Response{
		"echo":  {Result: json.RawMessage(`{"a":[1,2]}`)},
		"text":  {Result: json.RawMessage(`"not \"JSON\""`)},
		"fail":  {Error: "missing guest_id", Result: json.RawMessage("null")},
		"panic": {Error: "the handler panicked: on purpose", Result: json.RawMessage("null")},
	} {
		m.await(t, task+"/40-alpha.sock", true)
		got, err := m.call(t, task+"/40-alpha.sock", "any", `{"a":[1,2]}`)
		if err != nil || got.Error != want.Error || string(got.Result) != string(want.Result) {
			t.Errorf("%s: %+v, %v", task, got, err)
		}
		if got, err := m.call(t, "coordinator/alpha.sock", task, `{"a":[1,2]}`); err != nil || string(got.Result) != string(want.Result) {
			t.Errorf("%s through the coordinator: %+v, %v", task, got, err)
		}
	}
	for _, task := range []string{"data", "binary"} {
		m.await(t, task+"/40-alpha.sock", true)
		got, err := m.call(t, task+"/40-alpha.sock", task, `null`)
		if err != nil || got.StreamURL == nil {
			t.Fatalf("%s: %+v, %v", task, got, err)
		}
		stream, err := acomm.OpenStream(t.Context(), got.StreamURL)
		if err != nil {
			t.Fatal(err)
		}
		if data, err := io.ReadAll(stream); string(data) != "\x00\xff" || err != nil {
			t.Errorf("%s: the stream has %q, %v", task, data, err)
		}
		stream.Close()
	}
	if _, err := node.KV().Set(t.Context(), "private/key", nil); err != nil {
		t.Fatal(err)
	}
	checkup, err := m.call(t, "coordinator/alpha.sock", transport.SubjectCheckup, `{}`)
	if text := string(checkup.Result); err != nil || !strings.Contains(text, `"faults"`) || strings.Contains(text, "private/") {
		t.Errorf("want a checkup that names no keys, got %s, %s, %v", text, checkup.Error, err)
	}
	node.Unhandle("echo")
	m.await(t, "echo/40-alpha.sock", false)
	if err := m.stop(); err != nil {
		t.Error(err)
	}
	for _, pattern := range []string{"*/*.sock", "*/*/*.sock"} {
		if left, _ := filepath.Glob(filepath.Join(m.dir, pattern)); len(left) > 0 {
			t.Errorf("the gateway has left %q", left)
		}
	}
}

// A function that hangs ends with the time limit of the gateway.
func TestFunctionHangs(t *testing.T) {
	t.Parallel()
	node := kithtest.Start(t, 1, kithtest.Options{}).Node("alpha")
	var running atomic.Int32 // on a slow machine the limit can pass before the function starts
	err := node.Handle("hang", func(ctx context.Context, _ transport.Message) (transport.Message, error) {
		running.Add(1)
		defer running.Add(-1)
		<-ctx.Done()
		return transport.Message{}, ctx.Err()
	})
	if err != nil {
		t.Fatal(err)
	}
	m := startMachine(t, node, func(o *Options) { o.TimeLimit = 200 * time.Millisecond })
	m.await(t, "hang/50-alpha.sock", true)
	for _, socket := range []string{"hang/50-alpha.sock", "coordinator/alpha.sock"} {
		if got, err := m.call(t, socket, "hang", `{}`); err != nil || !strings.Contains(got.Error, "timed out") {
			t.Errorf("%s: %+v, %v", socket, got, err)
		}
		wait.Until(t, "the function has ended", func() bool { return running.Load() == 0 })
	}
}

// TestOriginalClient sends and expects the bytes of the original programs, which read the length once and the payload
// once.
func TestOriginalClient(t *testing.T) {
	t.Parallel()
	node := kithtest.Start(t, 1, kithtest.Options{}).Node("alpha")
	if err := node.Handle("echo", func(_ context.Context, r transport.Message) (transport.Message, error) { return r, nil }); err != nil {
		t.Fatal(err)
	}
	m := startMachine(t, node)
	m.await(t, "echo/50-alpha.sock", true)
	hook, err := net.Listen("unix", filepath.Join(m.dir, "hook.sock"))
	if err != nil {
		t.Fatal(err)
	}
	defer hook.Close()
	read := func(conn net.Conn) string {
		length := make([]byte, 4)
		if n, err := conn.Read(length); n != 4 {
			t.Fatalf("read %d bytes of the length, %v", n, err)
		}
		payload := make([]byte, binary.BigEndian.Uint32(length))
		n, err := conn.Read(payload)
		if err != nil {
			t.Fatal(err)
		}
		return string(payload[:n])
	}
	const request = `{"id":"6f1c","task":"echo","responsehook":{"Scheme":"unix","Opaque":"","User":null,"Host":"","Path":"HOOK","RawPath":"","RawQuery":"","Fragment":""},"args":{"a":1}}`
	for _, socket := range []string{"echo/50-alpha.sock", "coordinator/alpha.sock"} {
		conn, err := net.Dial("unix", filepath.Join(m.dir, socket))
		if err != nil {
			t.Fatal(err)
		}
		payload := strings.Replace(request, "HOOK", hook.Addr().String(), 1)
		_, _ = conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(payload))), payload...))
		if ack := read(conn); ack != `{"error":"","id":"6f1c","result":null,"stream_url":null}` {
			t.Errorf("the acknowledgement is %s", ack)
		}
		conn.Close()
		response, err := hook.Accept()
		if err != nil {
			t.Fatal(err)
		}
		if r := read(response); r != `{"error":"","id":"6f1c","result":{"a":1},"stream_url":null}` {
			t.Errorf("the response is %s", r)
		}
		response.Close() // without an acknowledgement, which the gateway only logs
	}
}

func TestHTTP(t *testing.T) {
	t.Parallel()
	node := kithtest.Start(t, 1, kithtest.Options{}).Node("alpha")
	m := startMachine(t, node)
	m.offer(t, "CPUInfo/60-simple.sock", `[{"mhz":2600}]`, "")
	m.offer(t, "StreamEcho/60-simple.sock", "stream", "")
	responses := make(chan acomm.Response, 1)
	hook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var response acomm.Response
		if err := json.NewDecoder(r.Body).Decode(&response); err != nil || r.Header.Get("Content-Type") != "application/json" {
			t.Errorf("the hook got %v, %v", r.Header, err)
		}
		_, _ = w.Write([]byte("{}"))
		responses <- response
	}))
	defer hook.Close()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	request := func(method, url, body string) (int, string) {
		r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		response, err := client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		data, err := io.ReadAll(response.Body)
		if err != nil {
			t.Fatal(err)
		}
		return response.StatusCode, string(data)
	}
	u, err := url.Parse(hook.URL)
	if err != nil {
		t.Fatal(err)
	}
	for task, want := range map[string]string{"CPUInfo": `[{"mhz":2600}]`, "StreamEcho": "null"} {
		body, err := json.Marshal(acomm.Request{ID: task, Task: task, ResponseHook: u, Args: json.RawMessage(`{"a":1}`)})
		if err != nil {
			t.Fatal(err)
		}
		if status, ack := request("PUT", m.http+"/any/path", string(body)); status != 200 || ack != `{"error":"","id":"`+task+`","result":null,"stream_url":null}` {
			t.Errorf("acknowledged with %d, %s", status, ack)
		}
		r := <-responses
		if r.ID != task || string(r.Result) != want || r.Error != "" {
			t.Errorf("%s: %+v", task, r)
		}
		if r.StreamURL == nil {
			continue
		}
		if !strings.HasPrefix(r.StreamURL.String(), m.http+"/stream?addr=unix%3A%2F%2F") {
			t.Errorf("the stream is at %s", r.StreamURL)
		}
		if status, data := request("GET", r.StreamURL.String(), ""); status != 200 || data != `{"a":1}` {
			t.Errorf("the stream has %d, %q", status, data)
		}
	}
	for path, want := range map[string]string{
		"/stream": "invalid addr\n", "/stream?addr=unix%3A%2F%2F%2Fetc%2Fpasswd": "invalid addr\n",
		"/stream?addr=" + url.QueryEscape("unix://"+m.dir+"/streams/../coordinator/alpha.sock"): "invalid addr\n",
	} {
		if status, text := request("GET", m.http+path, ""); status != 400 || text != want {
			t.Errorf("%s: %d, %q", path, status, text)
		}
	}
	page, err := http.NewRequestWithContext(t.Context(), "POST", m.http, strings.NewReader("{}"))
	if err != nil {
		t.Fatal(err)
	}
	page.Header.Set("Origin", m.http)
	if response, err := client.Do(page); err != nil || response.StatusCode != 403 {
		t.Errorf("a web page gets %v, %v", response, err)
	} else {
		response.Body.Close()
	}
	if status, ack := request("POST", m.http, "nonsense"); status != 200 || !strings.Contains(ack, `"error":"missing id"`) {
		t.Errorf("acknowledged with %d, %s", status, ack)
	}
}

// A hook that does not answer delays neither other requests nor, beyond a limit, the end of the gateway.
func TestSilentHook(t *testing.T) {
	long.Test(t)
	t.Parallel()
	node := kithtest.Start(t, 1, kithtest.Options{}).Node("alpha")
	m := startMachine(t, node)
	m.offer(t, "T/60-simple.sock", `1`, "")
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	request := acomm.Request{ID: "1", Task: "T", ResponseHook: &url.URL{Scheme: "http", Host: silent.Addr().String()}}
	if err := acomm.Send(t.Context(), acomm.UnixURL(filepath.Join(m.dir, "coordinator/alpha.sock")), request); err != nil {
		t.Fatal(err)
	}
	if got, err := m.call(t, "coordinator/alpha.sock", "T", `{}`); err != nil || string(got.Result) != "1" {
		t.Errorf("got %+v, %v", got, err)
	}
	if err := m.stop(); err != nil {
		t.Error(err)
	}
}

func TestRefusedDirectories(t *testing.T) {
	t.Parallel()
	node := kithtest.Start(t, 1, kithtest.Options{}).Node("alpha")
	m := startMachine(t, node)
	if err := Serve(t.Context(), node, Options{Dir: m.dir}); err == nil || !strings.Contains(err.Error(), "address already in use") {
		t.Errorf("a second gateway with this name: %v", err)
	}
	if err := Serve(t.Context(), node, Options{}); err == nil {
		t.Error("served without a directory")
	}
	if os.Geteuid() != 0 {
		t.Skip("only root can give directories to other users")
	}
	foreign := filepath.Join(m.dir, "foreign")
	if err := errors.Join(os.Mkdir(foreign, 0o777), os.Chown(foreign, 12345, 12345)); err != nil {
		t.Fatal(err)
	}
	if err := Serve(t.Context(), node, Options{Dir: foreign}); !errors.Is(err, safefile.ErrOtherUser) {
		t.Errorf("a directory of another user: %v", err)
	}
	// Nor are tasks in a directory that another user has made.
	m.offer(t, "foreign/50-simple.sock", `1`, "")
	if err := m.refusal(t, "foreign"); err.Error() != "no providers available for task" {
		t.Errorf("got %v", err)
	}
}

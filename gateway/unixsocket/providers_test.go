package unixsocket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/net/acomm"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/transport"
)

func TestProviderTasks(t *testing.T) {
	t.Parallel()
	cluster := kithtest.Start(t, 2, kithtest.Options{})
	alpha, bravo := cluster.Node("alpha"), cluster.Node("bravo")
	a, b := startMachine(t, alpha), startMachine(t, bravo)
	first := b.offer(t, "CPUInfo/60-simple.sock", `[{"mhz":2600}]`, "")
	b.offer(t, "Fail/60-simple.sock", "null", "missing guest_id")
	b.offer(t, "Echo/60-simple.sock", "stream", "")

	// The tasks become known one by one.
	for _, task := range []string{"CPUInfo", "Fail", "Echo"} {
		wait.Until(t, "alpha knows "+task, func() bool {
			_, err := alpha.Call(t.Context(), task, []byte(`{}`))
			return !errors.Is(err, transport.ErrNoHandler)
		})
	}

	// From a node without a provider.
	reply, err := alpha.Call(t.Context(), "CPUInfo", []byte(`{"guest_id":"a"}`))
	if err != nil || string(reply.Body) != `[{"mhz":2600}]` || reply.Peer != "bravo" {
		t.Errorf("got %+v, %v", reply, err)
	}
	_, err = alpha.Call(t.Context(), "Fail", nil)
	if remote, ok := errors.AsType[*transport.RemoteError](err); !ok || remote.Text != "missing guest_id" {
		t.Errorf("got %v", err)
	}
	if reply, err = alpha.Call(t.Context(), "Echo", []byte(`"hello"`)); err != nil || string(reply.Body) != `"hello"` {
		t.Errorf("got %+v, %v", reply, err)
	}

	// From a client of a coordinator on another machine.
	if got, err := a.call(t, "coordinator/alpha.sock", "CPUInfo", `{}`); err != nil || string(got.Result) != `[{"mhz":2600}]` {
		t.Errorf("got %+v, %v", got, err)
	}
	got, err := a.call(t, "coordinator/alpha.sock", "Echo", `"hello"`)
	if err != nil || got.StreamURL == nil || !strings.HasPrefix(got.StreamURL.Path, a.dir) {
		t.Fatalf("got %+v, %v", got, err)
	}
	if stream, err := acomm.OpenStream(t.Context(), got.StreamURL); err != nil {
		t.Error(err)
	} else if data, _ := io.ReadAll(stream); string(data) != `"hello"` {
		t.Errorf("the stream has %q", data)
	} else {
		stream.Close()
	}
	for task, want := range map[string]string{"Missing": "no providers available for task", "../CPUInfo": "no providers available for task", "": "request missing task"} {
		if err := a.refusal(t, task); err.Error() != want {
			t.Errorf("task %q: %v", task, err)
		}
	}

	// A provider on alpha is preferred there, and bravo's serves again after it.
	local := a.offer(t, "CPUInfo/9-local.sock", `"local"`, "")
	wait.Until(t, "the provider with the lower priority", func() bool {
		reply, err := bravo.Call(t.Context(), "CPUInfo", nil)
		return err == nil && string(reply.Body) == `"local"`
	})
	local.Close()
	wait.Until(t, "the other provider", func() bool {
		reply, err := bravo.Call(t.Context(), "CPUInfo", nil)
		return err == nil && reply.Peer == "bravo"
	})
	first.Close()
	wait.Until(t, "the end of the task", func() bool {
		_, err := alpha.Call(t.Context(), "CPUInfo", nil)
		return errors.Is(err, transport.ErrNoHandler)
	})
}

// Nodes that share a directory both handle the tasks of providers there, but not each other's functions.
func TestSharedDirectory(t *testing.T) {
	t.Parallel()
	cluster := kithtest.Start(t, 2, kithtest.Options{})
	alpha, bravo := cluster.Node("alpha"), cluster.Node("bravo")
	m := startMachine(t, alpha)
	ctx, cancel := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- Serve(ctx, bravo, Options{Dir: m.dir}) }()
	defer func() {
		cancel()
		if err := <-served; err != nil {
			t.Error(err)
		}
	}()
	own := func(context.Context, transport.Message) (transport.Message, error) {
		return transport.Message{Body: []byte(`"alpha"`)}, nil
	}
	if err := alpha.Handle("own", own); err != nil {
		t.Fatal(err)
	}
	m.await(t, "own/50-alpha.sock", true)
	m.offer(t, "task/50-simple.sock", `1`, "")
	handles := func(subject string) bool {
		return slices.ContainsFunc(bravo.MessageStats().Subjects, func(s transport.SubjectStats) bool { return s.Subject == subject })
	}
	wait.Until(t, "the task", func() bool { return handles("task") })
	if handles("own") {
		t.Error("bravo handles alpha's function")
	}
	if got, err := m.call(t, "coordinator/bravo.sock", "own", `{}`); err != nil || string(got.Result) != `"alpha"` {
		t.Errorf("got %+v, %v", got, err)
	}
}

// TestProviderDies: a provider that is killed after it has accepted a request leaves its socket, but no response. Perhaps
// the next one listens there at once.
func TestProviderDies(t *testing.T) {
	t.Parallel()
	cluster := kithtest.Start(t, 2, kithtest.Options{})
	alpha, bravo := cluster.Node("alpha"), cluster.Node("bravo")
	m := startMachine(t, alpha)
	startMachine(t, bravo).offer(t, "T/50-other.sock", `"other"`, "")
	wait.Until(t, "the other provider", func() bool {
		_, err := alpha.Call(t.Context(), "T", nil)
		return err == nil
	})
	path := filepath.Join(m.dir, "T", "10-simple.sock")
	listen := func() *net.UnixListener {
		provider, err := acomm.Listen(path)
		if err != nil {
			t.Fatal(err)
		}
		provider.SetUnlinkOnClose(false)
		return provider
	}
	for _, restarts := range []bool{false, true} {
		for _, opts := range [][]transport.CallOption{nil, {transport.Idempotent()}} {
			provider := listen()
			accepted := make(chan net.Conn, 1)
			go func() {
				conn, err := provider.Accept()
				if err != nil {
					t.Error(err)
				}
				accepted <- conn
			}()
			result := make(chan error, 1)
			call := func() {
				reply, err := alpha.Call(t.Context(), "T", nil, opts...)
				if err == nil && reply.Peer != "bravo" {
					err = fmt.Errorf("got %+v", reply)
				}
				result <- err
			}
			go call()
			var conn net.Conn
			for conn == nil { // bravo serves the calls until alpha knows the provider
				select {
				case conn = <-accepted:
				case err := <-result:
					if err != nil {
						t.Fatal(err)
					}
					go call()
				}
			}
			_, err := acomm.ReadFrame(conn)
			if err := errors.Join(err, acomm.WriteFrame(conn, []byte("{}")), conn.Close()); err != nil {
				t.Error(err)
			}
			time.Sleep(20 * time.Millisecond) // some file systems have no finer times
			provider.Close()
			if restarts {
				provider = listen()
			}
			if err := <-result; opts == nil && outcome.Of(err) != outcome.Unknown || opts != nil && err != nil {
				t.Errorf("restarts: %v, idempotent: %v: got %v", restarts, opts != nil, err)
			}
			provider.Close()
		}
	}
}

// TestProviderRefuses: requests that no provider of a node has accepted go to the next node.
func TestProviderRefuses(t *testing.T) {
	t.Parallel()
	cluster := kithtest.Start(t, 2, kithtest.Options{})
	alpha, bravo := cluster.Node("alpha"), cluster.Node("bravo")
	a, b := startMachine(t, alpha), startMachine(t, bravo)
	b.offer(t, "T/50-works.sock", `1`, "")
	wait.Until(t, "alpha knows bravo's task", func() bool { _, err := alpha.Call(t.Context(), "T", nil); return err == nil })
	refusing, err := acomm.ByUmask.Serve(filepath.Join(a.dir, "T", "10-refuses.sock"), func([]byte) (acomm.Response, func()) {
		return acomm.Response{Error: "busy"}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	defer refusing.Close()
	wait.Until(t, "alpha handles the task, too", func() bool {
		return slices.ContainsFunc(alpha.MessageStats().Subjects, func(s transport.SubjectStats) bool { return s.Subject == "T" })
	})
	for range 10 {
		if reply, err := alpha.Call(t.Context(), "T", nil); err != nil || reply.Peer != "bravo" {
			t.Errorf("got %+v, %v", reply, err)
		}
		if got, err := a.call(t, "coordinator/alpha.sock", "T", `{}`); err != nil || string(got.Result) != "1" {
			t.Errorf("got %+v, %v", got, err)
		}
	}
}

// removedLate is a node whose statistics still have a function that it no longer handles.
type removedLate struct{ Node }

func (removedLate) MessageStats() transport.Stats {
	return transport.Stats{Subjects: []transport.SubjectStats{{Subject: "f", Priority: 50}}}
}

// TestFunctionRemoved: until its socket is removed, too, requests for a function go to another node.
func TestFunctionRemoved(t *testing.T) {
	t.Parallel()
	cluster := kithtest.Start(t, 2, kithtest.Options{})
	alpha, bravo := cluster.Node("alpha"), cluster.Node("bravo")
	if err := bravo.Handle("f", func(_ context.Context, r transport.Message) (transport.Message, error) { return r, nil }); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "alpha knows the function", func() bool { _, err := alpha.Call(t.Context(), "f", nil); return err == nil })
	m := startMachine(t, removedLate{alpha})
	m.await(t, "f/50-alpha.sock", true)
	if got, err := m.call(t, "coordinator/alpha.sock", "f", `1`); err != nil || string(got.Result) != "1" {
		t.Errorf("got %+v, %v", got, err)
	}
}

// Sockets are tried in the order of their names as text, as by the original coordinator, and the next one after a
// refusal.
func TestOrderOfProviders(t *testing.T) {
	t.Parallel()
	node := kithtest.Start(t, 1, kithtest.Options{}).Node("alpha")
	m := startMachine(t, node)
	refusing, err := acomm.ByUmask.Serve(filepath.Join(m.dir, "T", "10-refuses.sock"), func([]byte) (acomm.Response, func()) {
		return acomm.Response{Error: "busy"}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	defer refusing.Close()
	if err := m.refusal(t, "T"); err.Error() != "busy" {
		t.Errorf("got %v", err)
	}
	wait.Until(t, "the caller gets the reason", func() bool {
		_, err := node.Call(t.Context(), "T", nil)
		return errors.Is(err, transport.ErrNoHandler) && strings.HasSuffix(err.Error(), ": busy")
	})
	stale, err := acomm.Listen(filepath.Join(m.dir, "T", "11-stale.sock"))
	if err != nil {
		t.Fatal(err)
	}
	stale.SetUnlinkOnClose(false)
	stale.Close()
	for _, name := range []string{"9-c", "50-b", "100-a"} {
		m.offer(t, "T/"+name+".sock", `"`+name+`"`, "")
		if got, err := m.call(t, "coordinator/alpha.sock", "T", `{}`); err != nil || string(got.Result) != `"`+name+`"` {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}

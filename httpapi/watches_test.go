package httpapi

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kv"
)

func mustSet(t *testing.T, f *fakeNode, key, value string) kv.Revision {
	t.Helper()
	revision, err := f.store.Set(t.Context(), key, []byte(value))
	if err != nil {
		t.Fatal(err)
	}
	return revision
}

// TestLongPoll: a poll waits for the next change of its name, and ignores others.
func TestLongPoll(t *testing.T) {
	f := newFake(t)
	h := New(f, Options{})
	srv, c := serve(t, h, "")
	mustSet(t, f, "k", "v")
	answer := make(chan response, 1)
	for _, tt := range []struct {
		target string
		change func()
		want   string
	}{
		{"/watches/k?rev=1", func() { mustSet(t, f, "kk", ""); mustSet(t, f, "k", "w") }, "3"},
		{"/watches/k?rev=0&timeout=0", func() { f.store.Delete(t.Context(), "k") }, "4"},
		{"/watches/e", func() { f.store.Event("e").Fire(t.Context()) }, "5"},
		{"/watches/e?timeout=1h", func() { mustSet(t, f, "e", "") }, "6"}, // a key of that name
	} {
		waits := f.replica.waiting(1)
		go func() { answer <- send(t, srv.URL, "GET", tt.target, "") }()
		wait.Until(t, "the poll waits", waits)
		tt.change()
		(<-answer).want(t, tt.target, 200, tt.want)
		wait.Until(t, "the poll has ended", func() bool { return f.replica.Subscriptions() == 0 })
	}
	send(t, srv.URL, "GET", "/watches/k?rev=3&timeout=1h", "").want(t, "a change in the past", 200, "4")
	r := send(t, srv.URL, "GET", "/watches/e?rev=6&timeout=20", "")
	r.wantError(t, "a poll that timed out", 408, "timeout", outcome.NotDone)

	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := c.WaitChange(ctx, "e", 6); !errors.Is(err, context.DeadlineExceeded) || outcome.Of(err) != outcome.NotDone {
		t.Errorf("a context that ended: %v", err)
	}
	if revision, err := c.WaitChange(t.Context(), "e", 4); revision != 6 || err != nil {
		t.Errorf("WaitChange: %d, %v", revision, err)
	}
	wait.Until(t, "no poll is left", func() bool { return f.replica.Subscriptions() == 0 && h.polls.len() == 0 })
}

// TestLongPollClientDisconnects: polls end with the client's connection, and their number is limited.
func TestLongPollClientDisconnects(t *testing.T) {
	f := newFake(t)
	h := New(f, Options{})
	h.polls = newPlaces(h.node, 2)
	srv, c := serve(t, h, "")
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 2)
	waits := f.replica.waiting(2)
	for range 2 {
		go func() {
			_, err := c.WaitChange(ctx, "k", 0)
			done <- err
		}()
	}
	wait.Until(t, "both wait", waits)
	r := send(t, srv.URL, "GET", "/watches/k", "")
	r.wantError(t, "a third", 503, "overloaded", outcome.NotDone)
	if r.Get("Retry-After") == "" {
		t.Error("no Retry-After header")
	}
	send(t, srv.URL, "POST", "/data/other", "v").want(t, "another request during long polls", 200, "1")
	cancel()
	for range 2 {
		if err := <-done; !errors.Is(err, context.Canceled) || outcome.Of(err) != outcome.NotDone {
			t.Errorf("a cancelled wait: %v", err)
		}
	}
	wait.Until(t, "all polls have ended", func() bool { return f.replica.Subscriptions() == 0 && h.polls.len() == 0 })
}

// TestLongPollOutlivesTimeouts: the server's timeouts do not apply to polls, and a poll ends with an error
// when the server shuts down.
func TestLongPollOutlivesTimeouts(t *testing.T) {
	f := newFake(t)
	h := New(f, Options{})
	h.timeout = 300 * time.Millisecond
	addr, stop := startServer(t, h)
	answer := make(chan response, 1)
	poll := func() { answer <- send(t, "http://"+addr, "GET", "/watches/k?rev=0", "") }
	waits := f.replica.waiting(1)
	go poll()
	wait.Until(t, "the poll waits", waits)
	time.Sleep(2 * h.timeout) // longer than the timeout
	mustSet(t, f, "k", "v")
	(<-answer).want(t, "after the timeout", 200, "1")
	wait.Until(t, "the poll has ended", func() bool { return f.replica.Subscriptions() == 0 })
	waits = f.replica.waiting(1)
	go poll()
	wait.Until(t, "the poll waits again", waits)
	if err := stop(); err != nil {
		t.Error(err)
	}
	(<-answer).wantError(t, "after the server's shutdown", 503, "closed", outcome.NotDone)
}

// rawEvents returns the encoded events of a stream.
func rawEvents(t *testing.T, base, target string, header ...string) (next func() (id, name, data string)) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	req, err := http.NewRequestWithContext(ctx, "GET", base+target, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Accept", "text/event-stream")
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { resp.Body.Close() })
	if resp.StatusCode != 200 || !strings.HasPrefix(resp.Header.Get("Content-Type"), "text/event-stream") {
		t.Fatalf("%s: %s", target, resp.Status)
	}
	lines := bufio.NewReader(resp.Body)
	return func() (id, name, data string) {
		t.Helper()
		for {
			line, err := lines.ReadString('\n')
			if err != nil {
				t.Fatalf("%s: %v", target, err)
			}
			field, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
			switch field {
			case "id":
				id = value
			case "event":
				name = value
			case "data":
				data = value
			case "":
				if name != "" {
					return id, name, data
				}
			}
		}
	}
}

// TestWatchStreamFormat: the stream begins with the present state. Only the last event of a revision has
// an ID, so that no client resumes in the middle of a transaction.
func TestWatchStreamFormat(t *testing.T) {
	f := newFake(t)
	srv, _ := serve(t, New(f, Options{}), "")
	mustSet(t, f, "a/x", "old")
	mustSet(t, f, "b", "other")
	next := rawEvents(t, srv.URL, "/watches?prefix=a/")
	expect := func(wantID, wantName, wantData string) {
		t.Helper()
		id, name, data := next()
		if id != wantID || name != wantName || data != wantData {
			t.Errorf("got  %q %s %s\nwant %q %s %s", id, name, data, wantID, wantName, wantData)
		}
	}
	expect("", "written", `{"kind":"written","key":"a/x","value":"old","revision":1,"created":1,"existing":true}`)
	expect("2", "synced", `{"kind":"synced","revision":2,"last":true}`)
	_, err := f.store.Commit(t.Context(), kv.Txn().Then(
		kv.OpSet("a/x", []byte{0xff}, kv.TTL(time.Second)), kv.OpSet("a/y", nil), kv.OpDelete("b")))
	if err != nil {
		t.Fatal(err)
	}
	expect("", "written", `{"kind":"written","key":"a/x","value":{"base64":"/w=="},"revision":3,"created":1,"previous":1,"ttl_ms":1000}`)
	expect("3", "written", `{"kind":"written","key":"a/y","value":"","revision":3,"created":3,"last":true}`)
	f.replica.Cluster().Advance(2 * time.Second)
	expect("4", "expired", `{"kind":"expired","key":"a/x","revision":4,"previous":3,"last":true}`)

	// Resuming, by query and by header, which takes precedence.
	for target, header := range map[string][]string{"/watches?prefix=a/&after=3": nil, "/watches?prefix=a/&after=0": {"Last-Event-ID", "3"}} {
		next = rawEvents(t, srv.URL, target, header...)
		expect("4", "expired", `{"kind":"expired","key":"a/x","revision":4,"previous":3,"last":true}`)
	}
	// A single key.
	next = rawEvents(t, srv.URL, "/watches/a/y?after=1")
	expect("3", "written", `{"kind":"written","key":"a/y","value":"","revision":3,"created":3,"last":true}`)
	f.stop(errFakeClosed)
	if _, name, data := next(); name != "end" || !strings.Contains(data, "closed") {
		t.Errorf("the last event is %s %s", name, data)
	}
}

func TestInvalidWatches(t *testing.T) {
	f := newFake(t)
	h := New(f, Options{})
	srv, _ := serve(t, h, "")
	events := []string{"Accept", "text/event-stream"}
	for target, wantText := range map[string]string{
		"/watches?after=x": "whole number", "/watches?rev=1": "no parameter", "/watches/k?prefix=a": "no parameter",
		"/watches?stale=x": "true or false", "/watches/k?timeout=5": "no parameter",
	} {
		if p := send(t, srv.URL, "GET", target, "", events...).wantError(t, target, 400, "invalid", outcome.NotDone); !strings.Contains(p.Error, wantText) {
			t.Errorf("%s: error %q", target, p.Error)
		}
	}
	send(t, srv.URL, "GET", "/watches", "", append(events, "Last-Event-ID", "x")...).wantError(t, "a bad ID", 400, "invalid", outcome.NotDone)
	if r := send(t, srv.URL, "GET", "/watches", ""); r.code != 406 || !strings.Contains(r.body, "text/event-stream") {
		t.Errorf("without an Accept header: %d %s", r.code, r.body)
	}
	for _, target := range []string{"/watches/k", "/watches?after=1"} {
		r := send(t, srv.URL, "GET", target, "a body", events...)
		r.wantError(t, target+" with a body", 400, "invalid", outcome.NotDone)
	}
	send(t, srv.URL, "GET", "/watches/k", "a body").wantError(t, "a poll with a body", 400, "invalid", outcome.NotDone)
	h.streams = newPlaces(h.node, 0)
	send(t, srv.URL, "GET", "/watches", "", events...).wantError(t, "a stream over the limit", 503, "overloaded", outcome.NotDone)
}

// pullChanges reads a stream one change at a time.
func pullChanges(t *testing.T, seq iter.Seq2[kv.Change, error]) (next func() kv.Change) {
	t.Helper()
	n, stop := iter.Pull2(seq)
	t.Cleanup(stop)
	return func() kv.Change {
		t.Helper()
		change, err, ok := n()
		if !ok || err != nil {
			t.Fatalf("the stream ends: %v", err)
		}
		return change
	}
}

// TestClientWatch: a client receives the same changes as a watch of the store, even if it reads slowly.
func TestClientWatch(t *testing.T) {
	f := newFake(t)
	_, c := serve(t, New(f, Options{}), "")
	mustSet(t, f, "k/0", "v")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	here, there := pullChanges(t, f.store.Watch(ctx, "k/", 0)), pullChanges(t, c.Watch(ctx, "k/", 0))
	for range 2 {
		here()
		there()
	}
	for i := range 300 {
		switch i % 4 {
		case 0:
			f.store.Delete(t.Context(), fmt.Sprintf("k/%d", i%7))
		case 1:
			mustSet(t, f, "other", "v")
		case 2:
			if _, err := f.store.Commit(t.Context(), kv.Txn().Then(kv.OpSet("k/a", []byte{byte(i), 0xfe}), kv.OpSet("k/b", nil), kv.OpDelete("k/0"))); err != nil {
				t.Fatal(err)
			}
		default:
			mustSet(t, f, fmt.Sprintf("k/%d", i%7), strings.Repeat("v", i*20))
		}
	}
	last := mustSet(t, f, "k/last", "v")
	for n := 0; ; n++ {
		want, got := here(), there()
		if fmt.Sprintf("%+v", want) != fmt.Sprintf("%+v", got) {
			t.Fatalf("change %d is\n%+v, want\n%+v", n, got, want)
		}
		if want.Revision == last {
			break
		}
	}
	one := pullChanges(t, c.Stale().WatchKey(ctx, "k/last", 0))
	if got := one(); got.Kind != kv.Written || got.Key != "k/last" || !got.Existing {
		t.Errorf("WatchKey: %+v", got)
	}
	cancel()
	wait.Until(t, "no subscription is left", func() bool { return f.replica.Subscriptions() <= 1 }) // the store's own
}

// TestClientWatchResync: if the changes are no longer stored, the watch returns a resync and the present
// keys.
func TestClientWatchResync(t *testing.T) {
	f := newFake(t)
	_, c := serve(t, New(f, Options{}), "")
	for range 16<<10 + 100 { // more than history keeps
		mustSet(t, f, "k", "v")
	}
	next := pullChanges(t, c.Watch(t.Context(), "k", 5))
	var kinds []kv.Kind
	for range 3 {
		kinds = append(kinds, next().Kind)
	}
	if !slices.Equal(kinds, []kv.Kind{kv.Resync, kv.Written, kv.Synced}) {
		t.Errorf("got %v", kinds)
	}
}

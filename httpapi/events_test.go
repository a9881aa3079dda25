package httpapi

import (
	"bufio"
	"context"
	"iter"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// TestStreamFlushesBeforeWaiting checks that an event is not held back for a following value that
// turns out to cause no event.
func TestStreamFlushesBeforeWaiting(t *testing.T) {
	h := New(newFake(t), Options{})
	h.heartbeat = time.Hour

	queued := make(chan struct{})
	source := func(context.Context) iter.Seq2[string, error] {
		return func(yield func(string, error) bool) {
			defer close(queued)
			_ = yield("before", nil) && yield("change", nil) && yield("duplicate", nil)
		}
	}
	send := func(s *eventStream, value string) error {
		<-queued
		if value != "change" {
			return nil
		}
		return s.send(value, value)
	}

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		serveStream(h, w, r, send, source)
	}))
	defer server.Close()

	client := server.Client()
	client.Timeout = time.Minute
	resp, err := client.Get(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	lines := bufio.NewScanner(resp.Body)
	for lines.Scan() {
		if lines.Text() == "event: change" {
			return
		}
	}
	t.Errorf("the event did not arrive: %v", lines.Err())
}

package live_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
)

// reload is how a tab records the event "reload" without data.
const reload = "reload: "

// tab is a page with an EventSource and a script that replaces it after a failure.
type tab struct {
	topics []string

	mu         sync.Mutex
	events     []string // "data", or "name: data"; without heartbeats
	heartbeats int
	retry      time.Duration // the EventSource's reconnection time
	sourceID   string        // the EventSource's last event ID, which it sends in the header
	scriptID   string        // of the last event that the script has seen
	urlID      string        // in the URL of the EventSource
}

func newTab(topics ...string) *tab { return &tab{topics: topics, retry: 3 * time.Second} }

func (b *tab) received() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.events)
}

// replaceSource does what the script does after the EventSource has given up.
func (b *tab) replaceSource() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sourceID, b.urlID = "", b.scriptID
}

// read interprets a response by the rules of the HTML standard, until its end. Like some browsers,
// it begins each response with an empty ID buffer, and ignores an ID without data.
func (b *tab) read(body io.Reader) {
	var name, id string
	var data []string

	for in := bufio.NewReader(body); ; {
		text, err := in.ReadString('\n')
		if err != nil {
			return
		}

		text = strings.TrimSuffix(strings.TrimSuffix(text, "\n"), "\r")
		for line := range strings.SplitSeq(text, "\r") {
			field, value, _ := strings.Cut(line, ":")
			value = strings.TrimPrefix(value, " ")
			switch {
			case line == "":
				b.dispatch(name, data, id)
				name, data = "", nil
			case field == "event":
				name = value
			case field == "data":
				data = append(data, value)
			case field == "id":
				id = value
			case field == "retry":
				ms, _ := strconv.Atoi(value)
				b.retry = time.Duration(ms) * time.Millisecond
			}
		}
	}
}

func (b *tab) dispatch(name string, data []string, id string) {
	b.mu.Lock()
	defer b.mu.Unlock()

	if data == nil {
		return
	}

	b.sourceID, b.scriptID = id, id
	switch text := strings.Join(data, "\n"); name {
	case "heartbeat":
		b.heartbeats++
	case "":
		b.events = append(b.events, text)
	default:
		b.events = append(b.events, name+": "+text)
	}
}

// request sends the tab's next request to a replica.
func (s *site) request(ctx context.Context, b *tab, replica string) (*http.Response, error) {
	b.mu.Lock()
	query, id := url.Values{"topic": b.topics, "lastEventId": {b.urlID}}, b.sourceID
	b.mu.Unlock()

	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+replica+"/?"+query.Encode(), nil)
	if err != nil {
		return nil, err
	}
	if id != "" {
		r.Header.Set("Last-Event-ID", id)
	}
	return s.client.Do(r)
}

// connect lets a tab read one response, but at most maxBytes of it.
func (s *site) connect(ctx context.Context, b *tab, replica string, maxBytes int64) {
	reply, err := s.request(ctx, b, replica)
	if err != nil {
		return
	}
	defer reply.Body.Close()

	if kind := reply.Header.Get("Content-Type"); reply.StatusCode != http.StatusOK || kind != "text/event-stream" {
		s.t.Errorf("an EventSource gives up after %s with the type %s", reply.Status, kind)
	}
	b.read(io.LimitReader(reply.Body, maxBytes))
}

const unlimited = 1 << 40

// visit connects a tab once, for at most limit. It returns how long the stream has lasted.
func (s *site) visit(b *tab, replica string, limit time.Duration) time.Duration {
	ctx, cancel := context.WithTimeout(s.ctx, limit)
	defer cancel()

	began := time.Now()
	s.connect(ctx, b, replica, unlimited)
	return time.Since(began)
}

// keepOpen keeps a tab connected until the test ends. It tries the replicas in turn.
func (s *site) keepOpen(b *tab, replicas ...string) {
	s.goroutines.Go(func() {
		for i := 0; ; i++ {
			s.connect(s.ctx, b, replicas[i%len(replicas)], unlimited)
			if !wakeup.Sleep(s.ctx, b.retry) {
				return
			}
		}
	})
}

// open returns a tab that stays connected to one replica, once it has its first event.
func (s *site) open(replica string, topics ...string) *tab {
	b := newTab(topics...)
	s.keepOpen(b, replica)
	s.Await("the first event", func() bool { return len(b.received()) > 0 })
	return b
}

// expect waits a moment, and then checks all events that a tab has received.
func (s *site) expect(b *tab, want ...string) {
	s.t.Helper()
	time.Sleep(200 * time.Millisecond)
	if got := b.received(); !slices.Equal(got, want) {
		s.t.Fatalf("got  %.500s\nwant %.500s", fmt.Sprintf("%q", got), fmt.Sprintf("%q", want))
	}
}

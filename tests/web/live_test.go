package web

import (
	"context"
	"fmt"
	"go/doc/comment"
	"go/parser"
	"go/token"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/live"
)

// overviewScript returns the page's script from the overview of package live. The manual must have
// the same.
func overviewScript(t *testing.T) string {
	file, err := parser.ParseFile(token.NewFileSet(), "../../live/doc.go", nil, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	for _, block := range new(comment.Parser).Parse(file.Doc.Text()).Content {
		if code, ok := block.(*comment.Code); ok && strings.Contains(readFile(t, "../../docs/web-services.md"), "```js\n"+code.Text) {
			return code.Text
		}
	}
	t.Fatal("the overview lacks the manual's script")
	return ""
}

func readFile(t *testing.T, path string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// shopPage reports the calls of the functions that the scripts expect, in order.
const shopPage = `<!doctype html><meta charset="utf-8"><script type="module">
let reported = Promise.resolve();
const show = (call) => reported = reported.then(() => fetch("%s", {method: "POST", mode: "no-cors", body: call}));
addEventListener("error", (event) => show(event.message));
const showOrders = (orders) => show("all " + orders);
const showOrder = (order) => show(order);
const showSignIn = () => show("sign in");
const showConnected = (connected) => show(connected ? "connected" : "lost");
%s</script>`

// shop is a page, and a balancer that sends its streams to two replicas in turn.
type shop struct {
	t      *testing.T
	server *httptest.Server
	hubs   []*live.Hub
	calls  chan string

	user              atomic.Value // "" after a sign-out
	unavailable       atomic.Bool
	requests, refused atomic.Int64
	silenced          atomic.Int64 // streams up to this number pass nothing on, and do not end
}

func startShop(t *testing.T, script string) *shop {
	s := &shop{t: t, calls: make(chan string, 100)}
	s.user.Store("7")
	for _, node := range kithtest.Start(t, 2, kithtest.Options{}).Nodes() {
		hub, err := live.New(node, "shop")
		if err == nil {
			err = node.Ready(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		s.hubs = append(s.hubs, hub)
	}

	reports := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		call, _ := io.ReadAll(r.Body) // expect notices a part
		s.calls <- string(call)
	}))
	t.Cleanup(reports.Close)

	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, shopPage, reports.URL, script) })
	mux.HandleFunc("GET /live.js", live.Script)
	mux.HandleFunc("GET /api/events", s.events)
	s.server = httptest.NewServer(mux)
	t.Cleanup(s.server.Close)
	return s
}

func (s *shop) events(w http.ResponseWriter, r *http.Request) {
	if s.unavailable.Load() {
		s.refused.Add(1)
		http.Error(w, "no replica", http.StatusServiceUnavailable)
		return
	}

	var stream live.Stream // without CheckBegan, a page that misses the ID of a Disconnect meets it again
	if id := s.user.Load().(string); id != "" {
		stream.Topics = []string{"user/" + id}
		stream.State = func(context.Context) (string, error) { return "[\n\"of\",\r\n" + id + "]", nil }
	}
	number := s.requests.Add(1)
	s.hubs[number%2].Serve(silenceable{w, s, number}, r, stream)
	if number <= s.silenced.Load() {
		<-r.Context().Done()
	}
}

// silenceable is the ResponseWriter of a replica that can lose power.
type silenceable struct {
	http.ResponseWriter
	shop   *shop
	number int64
}

func (w silenceable) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w silenceable) Write(b []byte) (int, error) {
	if w.number <= w.shop.silenced.Load() {
		return len(b), nil
	}
	return w.ResponseWriter.Write(b)
}

// expect waits for the page's next calls.
func (s *shop) expect(calls ...string) {
	s.t.Helper()
	for _, want := range calls {
		select {
		case got := <-s.calls:
			if got != want {
				s.t.Fatalf("the page has had %q, want %q", got, want)
			}
		case <-time.After(patience):
			s.t.Fatalf("the page has not had %q", want)
		}
	}
}

func (s *shop) publish(user, order string) {
	s.t.Helper()
	event := live.Event{Topics: []string{"user/" + user}, Name: "order", Data: "\n\n" + strconv.Quote(order) + "\r"}
	if err := s.hubs[0].Publish(s.t.Context(), event); err != nil {
		s.t.Fatal(err)
	}
}

// disconnect ends the stream of a user, and signs the next one in.
func (s *shop) disconnect(user, next string) {
	s.t.Helper()
	s.user.Store(next)
	if err := s.hubs[0].Disconnect(s.t.Context(), "user/"+user); err != nil {
		s.t.Fatal(err)
	}
}

// TestLiveScript runs the served script, and a copy of its predecessor, in each browser.
func TestLiveScript(t *testing.T) {
	long.Costly(t)
	for name, open := range browsers {
		t.Run(name+"/served", func(t *testing.T) {
			s := startShop(t, overviewScript(t))
			open(t, s.server.URL)
			s.expect("connected", "all of,7")

			s.silenced.Store(s.requests.Load())
			s.publish("7", "after a loss of power")
			s.expect("lost", "connected", "after a loss of power")
			s.suffer([]string{"lost"}, []string{"connected"})
		})

		t.Run(name+"/copied", func(t *testing.T) {
			s := startShop(t, readFile(t, "testdata/copied.js"))
			open(t, s.server.URL)
			s.expect("all of,7")
			s.suffer(nil, nil)
		})
	}
}

// suffer leads the page through faults, to a sign-out. lost and back are its calls when a stream ends
// and begins.
func (s *shop) suffer(lost, back []string) {
	expectAfterReconnect := func(call string) {
		s.t.Helper()
		s.expect(lost...)
		s.expect(back...)
		s.expect(call)
	}

	s.server.CloseClientConnections()
	s.publish("7", "after a kill")
	expectAfterReconnect("after a kill")

	// The second refusal shows that the page passes the ID on even after a stream without events.
	s.unavailable.Store(true)
	s.server.CloseClientConnections()
	wait.Until(s.t, "the page is refused twice", func() bool { return s.refused.Load() >= 2 })
	s.publish("7", "during an outage")
	s.unavailable.Store(false)
	expectAfterReconnect("during an outage")

	before := s.requests.Load()
	s.disconnect("7", "7")
	s.publish("7", "after a Disconnect")
	expectAfterReconnect("after a Disconnect")
	if n := s.requests.Load() - before; n != 1 {
		s.t.Errorf("a Disconnect has caused %d requests", n)
	}

	s.disconnect("7", "8")
	s.publish("7", "too late")
	expectAfterReconnect("all of,8")

	s.disconnect("8", "")
	s.publish("8", "too late")
	s.expect(lost...)
	s.expect("sign in")

	before = s.requests.Load()
	time.Sleep(longestRetry) // only time can show that nothing happens
	if s.requests.Load() != before || len(s.calls) > 0 {
		s.t.Error("the page goes on after it was denied")
	}
}

// TestLiveScriptRules checks the script's timers and arguments, with a clock and streams of the test.
func TestLiveScriptRules(t *testing.T) {
	long.Test(t)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /live.js", live.Script)
	mux.Handle("GET /rules.js", http.FileServer(http.Dir("testdata")))
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `<!doctype html><body><script type="module" src="rules.js"></script>`)
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)

	open(t, startBrowser(t), server.URL).awaitText("body", "passed")
}

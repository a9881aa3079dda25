package web

import (
	"context"
	"fmt"
	"go/doc/comment"
	"go/parser"
	"go/token"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/live"
)

// overviewScript returns the page's script from the overview of package live.
func overviewScript(t *testing.T) string {
	file, err := parser.ParseFile(token.NewFileSet(), "../../live/doc.go", nil, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	for _, block := range new(comment.Parser).Parse(file.Doc.Text()).Content {
		if code, ok := block.(*comment.Code); ok && strings.Contains(code.Text, "new EventSource") {
			return code.Text
		}
	}
	t.Fatal("the overview has no script")
	return ""
}

// overviewPage lists the calls of the functions that the script expects.
const overviewPage = `<!doctype html><meta charset="utf-8"><pre id="calls"></pre><script>
const show = (line) => document.querySelector("#calls").append(line + ";");
const showOrders = (orders) => show("all " + orders);
const showOrder = (order) => show(order);
const showSignIn = () => show("sign in");
%s</script>`

// TestLiveOverview runs the script of package live's overview. Its streams go to two replicas in turn.
func TestLiveOverview(t *testing.T) {
	long.Costly(t)
	browser := startBrowser(t)

	var hubs []*live.Hub
	for _, node := range kithtest.Start(t, 2, kithtest.Options{}).Nodes() {
		hub, err := live.New(node, "shop")
		if err != nil {
			t.Fatal(err)
		}
		hubs = append(hubs, hub)
	}

	var (
		user              atomic.Value // "" after a sign-out
		unavailable       atomic.Bool
		requests, refused atomic.Int64
	)
	user.Store("7")
	script := overviewScript(t)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, overviewPage, script) })
	mux.HandleFunc("GET /api/events", func(w http.ResponseWriter, r *http.Request) {
		if unavailable.Load() {
			refused.Add(1)
			http.Error(w, "no replica", http.StatusServiceUnavailable)
			return
		}
		var stream live.Stream
		if id := user.Load().(string); id != "" {
			stream.Topics = []string{"user/" + id}
			stream.State = func(context.Context) (string, error) { return "[\n\"of\",\r\n" + id + "]", nil }
		}
		hubs[requests.Add(1)%2].Serve(w, r, stream)
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)

	b := newTab(t, browser, chromedp.WithNewBrowserContext()).record(server.URL)
	var want string
	expect := func(call string) {
		t.Helper()
		want += call + ";"
		b.awaitText("#calls", call+";")
		if got := b.text("#calls"); got != want {
			t.Fatalf("the page has had %q, want %q", got, want)
		}
	}
	publish := func(id, order string) {
		t.Helper()
		event := live.Event{Topics: []string{"user/" + id}, Name: "order", Data: "\n\n" + strconv.Quote(order) + "\r"}
		if err := hubs[0].Publish(t.Context(), event); err != nil {
			t.Fatal(err)
		}
	}
	changeUser := func(former, next string) {
		t.Helper()
		user.Store(next)
		if err := hubs[0].Disconnect(t.Context(), "user/"+former); err != nil {
			t.Fatal(err)
		}
		publish(former, "too late")
	}

	expect("all of,7")
	publish("7", "first")
	expect("first")

	server.CloseClientConnections()
	publish("7", "during a reconnect")
	expect("during a reconnect")

	// The second refusal shows that an EventSource passes the ID on even if it has had no event.
	for round := range 2 {
		unavailable.Store(true)
		refused.Store(0)
		server.CloseClientConnections()
		wait.Until(t, "the page is refused twice", func() bool { return refused.Load() >= 2 })
		publish("7", fmt.Sprint("during outage ", round))
		unavailable.Store(false)
		expect(fmt.Sprint("during outage ", round))
	}

	changeUser("7", "8")
	expect("all of,8")
	publish("8", "for the next user")
	expect("for the next user")

	changeUser("8", "")
	expect("sign in")
	wantSilence(b)
}

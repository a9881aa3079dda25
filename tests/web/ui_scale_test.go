package web

import (
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/jobs"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/membership"
)

// crowdedNode reports 97 observers in addition to the nodes that run.
type crowdedNode struct{ *kith.Node }

func (n crowdedNode) Members() []membership.Member {
	all := n.Node.Members()
	for i := range 97 {
		m := all[2] // not this node
		m.Name, m.PID, m.Observer = fmt.Sprint("web-", i), 0, true
		all = append(all, m)
	}
	return all
}

// fillState adds 10,000 keys and 100,000 jobs.
func fillState(t *testing.T, node *kith.Node) {
	queue := jobs.New[int](node, "mails", jobs.Options{})
	var writers sync.WaitGroup
	for w := range 25 {
		writers.Go(func() {
			for batch := range 100 {
				txn := kv.Txn()
				for i := range 40 {
					if _, err := queue.AddTo(txn, i); err != nil {
						t.Error(err)
					}
				}
				for i := range 4 {
					txn.Then(kv.OpSet(fmt.Sprint("users/", w, "/", batch, "/", i), []byte("value")))
				}
				if result, err := node.KV().Commit(t.Context(), txn); err != nil || !result.Succeeded {
					t.Errorf("got %+v, %v", result, err)
					return
				}
			}
		})
	}
	writers.Wait()
}

// TestLargeCluster logs how long each view takes with 100 nodes, 10,000 keys and 100,000 jobs. It checks
// that an idle page asks for nothing whose cost grows with the state.
func TestLargeCluster(t *testing.T) {
	long.Costly(t)
	node := kithtest.Start(t, 3, kithtest.Options{Logger: slog.New(slog.DiscardHandler)}).Node("alpha")
	began := time.Now()
	if fillState(t, node); t.Failed() {
		return
	}
	t.Logf("filled in %v", time.Since(began).Round(time.Millisecond))

	var mu sync.Mutex
	requests := make(map[string]int)
	api := httpapi.New(crowdedNode{node}, httpapi.Options{Token: readToken})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		requests[r.URL.Path]++
		mu.Unlock()
		api.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)

	page := open(t, startBrowser(t), "about:blank")
	for _, view := range []struct{ fragment, text string }{
		{"token=" + readToken, "97 more observers"},
		{"keys", "kith/jobs/"},
		{"keys/users/0/0/0", "value"},
		{"jobs", "100,000"},
		{"jobs/mails", "Show more"},
		{"nodes/bravo", "It runs no job."},
		{"locks", "No lock is held."},
		{"latency", "Confirmed read"},
		{"timeline", "leads the cluster"},
		{"nodes", "97 more observers"},
	} {
		t.Run(view.fragment, func(t *testing.T) {
			page := &tab{t, page.ctx}
			page.run(chromedp.Navigate("about:blank"))

			began := time.Now()
			page.run(chromedp.Navigate(server.URL + "/ui#" + view.fragment))
			page.awaitText("#details", view.text)
			t.Logf("loaded in %v", time.Since(began).Round(time.Millisecond))
		})
	}
	const jobCount = `document.querySelector("#sections [href='#jobs']").dataset.count`
	page.await(jobCount + ` === "100K"`)

	// The state changes, and the page's clock advances by two minutes.
	mu.Lock()
	clear(requests)
	mu.Unlock()
	if _, err := node.KV().Set(t.Context(), "changed", nil); err != nil {
		t.Fatal(err)
	}
	page.await(`((now) => Boolean(Date.now = () => now() + 120_000))(Date.now)`)
	page.await(`!` + jobCount)

	mu.Lock()
	idle := maps.Clone(requests)
	mu.Unlock()
	t.Log(idle)
	for path := range idle {
		if !slices.Contains([]string{"/status", "/nodes", "/explain", "/data", "/events", "/doctor"}, path) {
			t.Errorf("an idle page asks for %s", path)
		}
	}

	page.run(chromedp.KeyEvent("x"))
	page.await(jobCount + ` === "100K"`)
}

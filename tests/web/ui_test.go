package web

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/kithtest"
)

const (
	fullToken = "full+token/with=signs"
	readToken = "read-token"
	hostile   = `<img src=x onerror="document.title='attacked'">`
)

// agent serves the API of a node.
type agent struct {
	url string
	end func() // ends it, and waits for that
}

func serve(t *testing.T, node *kith.Node) *agent {
	t.Helper()
	ln, err := httpapi.Listen(t.Context(), "127.0.0.1:0", "")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() {
		ended <- httpapi.Serve(ctx, ln, httpapi.New(node, httpapi.Options{Token: fullToken, ReadToken: readToken, Local: true}))
	}()
	end := sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("serving %s: %v", node.Name(), err)
		}
	})
	t.Cleanup(end)
	return &agent{"http://" + ln.Addr().String(), end}
}

// TestStatusPage: what an operator sees and does in a browser, until the leader dies, and the agent that the page asks.
func TestStatusPage(t *testing.T) {
	browser := startBrowser(t)
	cluster := kithtest.Start(t, 3, kithtest.Options{})
	cluster.AwaitAlive()
	node, bravo := cluster.Node("alpha"), cluster.Node("bravo")
	ctx := t.Context()
	if _, err := node.KV().Set(ctx, hostile, []byte(hostile)); err != nil {
		t.Fatal(err)
	}
	held, err := node.Lock("backup").Acquire(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := node.Lock(hostile).Acquire(ctx); err != nil {
		t.Fatal(err)
	}
	waiting, stopWaiting := context.WithCancel(ctx)
	waited := make(chan struct{})
	go func() {
		defer close(waited)
		bravo.Lock("backup").Acquire(waiting)
	}()
	defer func() { stopWaiting(); <-waited }()
	if err := node.TransferLeader(ctx, "charlie"); err != nil {
		t.Fatal(err)
	}

	alpha := serve(t, node)
	page := open(t, browser, alpha.url+"/ui")
	page.awaitText("#findings", "kith ui") // which prints the token
	page.run(chromedp.SendKeys("#token", fullToken))
	page.click("Continue")
	page.awaitText("#verdict", "All 3 nodes are healthy")
	page = open(t, browser, alpha.url+"/ui#token="+strings.NewReplacer("+", "%2B", "/", "%2F", "=", "%3D").Replace(fullToken))
	page.awaitText("#verdict", "All 3 nodes are healthy")
	page.awaitText("#figures", "Leader\ncharlie\nsince ")
	page.await(`location.hash === "" && !document.body.innerHTML.includes("full+token")`)

	page.click("Locks")
	page.awaitText("#details", hostile)
	page.click("backup")
	page.awaitText("#details", "alpha has held this lock for ")
	page.awaitText("#details", "If the holder died now, bravo would get the lock within ")
	page.awaitText("#details", fmt.Sprintf("fencing token %d.", held.Token()))
	page.screenshots("lock")
	page.click("Ask the holder to release it …")
	page.awaitText("dialog", "bravo gets the lock when it is released, not before")
	page.click("Ask to release")
	page.awaitText("#details", "It was asked to release the lock, and has not done so yet.")
	<-held.Context().Done()
	if err := held.Release(ctx); err != nil { // a holder that goes on would become a finding
		t.Fatal(err)
	}
	page.click("Keys")
	page.click(hostile)
	page.awaitText("pre", hostile)
	page.await(`!document.querySelector("main img") && document.title.includes("healthy")`)
	page.click("Timeline")
	page.awaitText("#details", "charlie leads the cluster")
	page.click("Nodes")
	page.screenshots("healthy")

	page.click("Transfer leadership …")
	page.awaitText("dialog", "Writes in progress wait a moment")
	page.screenshot("transfer")
	page.click("Transfer leadership")
	cluster.Await("another node leads", func() bool { leader := node.Status().Consensus.Leader; return leader != "" && leader != "charlie" })
	leader := node.Status().Consensus.Leader
	page.awaitText("#figures", "Leader\n"+leader+"\nsince ")

	t.Run("reading", func(t *testing.T) {
		page := open(t, browser, alpha.url+"/ui#token="+readToken)
		page.awaitText("#verdict", "healthy")
		page.click("Locks")
		page.click("backup")
		page.awaitText("#details", "has held this lock for ")
		page.await(`![...document.querySelectorAll("button")].some((button) => /Transfer|release/.test(button.textContent))`)
	})
	t.Run("another site", func(t *testing.T) { testOtherSite(t, browser, alpha.url, node) })

	// The page asks a node that survives.
	if err := node.TransferLeader(ctx, "charlie"); err != nil {
		t.Fatal(err)
	}
	page.awaitText("#figures", "Leader\ncharlie\nsince ")
	cluster.Kill("charlie")
	page.awaitText("#verdict", "charlie is down; the cluster works without it")
	page.awaitText("#findings", "charlie does not run")
	page.awaitText("#findings", "systemctl start")
	page.awaitText("tr.sick", "charlie")
	page.await(`/Leader\n(alpha|bravo)/.test(document.querySelector("#figures").innerText)`)
	page.await(`document.querySelector("#health").className === "problem"`)
	page.screenshots("leader-killed")
	page.click("Timeline")
	page.await(`/because charlie (has crashed|did not answer)/.test(document.querySelector("#details").innerText)`)
	page.run(chromedp.EmulateViewport(390, 844))
	page.await(`(document.querySelector(".findings .mark > :last-child").append("/var/lib/" + "long".repeat(20)), document.documentElement.scrollWidth <= innerWidth)`)

	page.click("Keys")
	page.click(hostile)
	page.awaitText("pre", hostile)
	alpha.end()
	page.awaitText("#verdict", "does not answer")
	page.awaitText("#findings", "run kith ui for the address")
	page.awaitText("#top", "connection lost, last data from ")
	page.awaitText("#details.old pre", hostile)
	page.screenshots("agent-ended")
	page.click("Keys")
	page.awaitText("#details.old .keys", hostile)
	page.await(`!document.body.innerText.includes("Failed to fetch")`)
}

// testOtherSite: a page of another server, even with the token, reads and changes nothing.
func testOtherSite(t *testing.T, browser context.Context, api string, node *kith.Node) {
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		fmt.Fprint(w, "<title>another site</title>")
	}))
	defer other.Close()
	if _, err := node.KV().Set(t.Context(), "k", []byte("v")); err != nil {
		t.Fatal(err)
	}
	page := open(t, browser, other.URL)
	for _, request := range []string{
		`fetch("%s/status", {headers: {Authorization: "Bearer %s"}})`,
		`fetch("%s/data/k?token=%s", {method: "POST", mode: "no-cors", body: "attacked"})`,
		`fetch("%s/data/k", {method: "DELETE", headers: {Authorization: "Bearer %s"}})`,
		`import("%s/ui/api.js?%s")`,
	} {
		page.await(`(window.result = undefined, ` + fmt.Sprintf(request, api, fullToken) + `.then((r) => { window.result = r.type === "opaque" ? "sent" : "read"; }, () => { window.result = "refused"; }), true)`)
		page.await("window.result")
		if page.is(`window.result === "read"`) {
			t.Errorf("%s succeeds", request)
		}
	}
	if e, err := node.KV().Get(t.Context(), "k"); err != nil || string(e.Value) != "v" {
		t.Errorf("afterwards the key is %q, %v", e.Value, err)
	}
}

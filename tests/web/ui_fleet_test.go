package web

import (
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
)

// TestFleetPage: the page of an observer shows the voters, and the other observers after a click.
func TestFleetPage(t *testing.T) {
	long.Costly(t)
	browser := startBrowser(t)
	cluster := kithtest.Start(t, 3, kithtest.Options{Logger: slog.New(slog.DiscardHandler)})
	for i := range 12 {
		if err := cluster.AddObserver(fmt.Sprint("web-", i)).Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	cluster.AwaitAlive()

	page := open(t, browser, serve(t, cluster.Node("web-0")).url+"/ui#token="+url.QueryEscape(fullToken))
	page.awaitText("#verdict", "The cluster is healthy, with 15 nodes")
	page.awaitText("#figures", "12 observers")
	page.awaitText("#others", "11 more observers")
	page.await(`/alpha.*bravo.*charlie.*web-0/s.test(document.querySelector("#nodes").innerText) && !document.querySelector("#nodes").innerText.includes("web-7")`)
	page.screenshots("fleet")

	page.await(`(document.querySelector("#others summary").click(), true)`)
	page.awaitText("#others", "web-7")
	cluster.Await("all nodes were examined", func() bool { // a late reply looks like a clock that is behind
		page.click("Examine every node")
		page.await(`!document.querySelector("#checks button").disabled`)
		verdict := page.text("#verdict")
		t.Log(verdict, page.text("#findings"))
		return strings.Contains(verdict, "All 15 nodes are healthy")
	})

	cluster.Kill("web-7")
	page.awaitText("#others", "10 more observers")
	page.await(`!document.querySelector("tr.sick") && document.querySelector("#verdict").innerText.includes("healthy")`)

	cluster.Kill("charlie")
	page.awaitText("#verdict", "charlie is down; the cluster works without it")
	page.awaitText("tr.sick", "charlie")
}

package web

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
)

// TestPageSections: the details follow the cluster, the prefix field and any address.
func TestPageSections(t *testing.T) {
	long.Test(t)
	browser := startBrowser(t)
	node := kithtest.Start(t, 1, kithtest.Options{}).Node("alpha")
	set := func(key, value string) {
		if _, err := node.KV().Set(t.Context(), key, []byte(value)); err != nil {
			t.Fatal(err)
		}
	}
	set("price", "low")
	set("stock", "none")
	for _, name := range []string{"100%", "é 5%"} {
		if _, err := node.Lock(name).Acquire(t.Context()); err != nil {
			t.Fatal(err)
		}
	}

	page := open(t, browser, serve(t, node).url+"/ui#token="+readToken)
	page.click("Keys")
	page.awaitText("#details", "stock")
	page.run(chromedp.SendKeys("#prefix", "pr"))
	page.await(`document.querySelector(".keys").innerText === "price"`)
	page.click("price")
	page.awaitText("pre", "low")
	page.is("history.back()")
	page.await(`document.querySelector(".keys")?.innerText === "price" && document.querySelector("#prefix").value === "pr"`)

	page.click("Locks")
	page.awaitText("#details", "100%")
	page.await(`document.querySelector("#prefix").value === ""`)

	for _, tt := range []struct{ fragment, want string }{
		{"locks/100%", "alpha has held this lock"},
		{"locks/é 5%", "alpha has held this lock"},
		{"locks/%ff", "The lock %ff is free"},
		{"locks/", "Holder"},
		{"constructor", "Members"},
		{"keys/price", "low"},
	} {
		page.is(fmt.Sprintf("location.hash = %q", tt.fragment))
		page.awaitText("#details", tt.want)
		page.run(chromedp.Reload())
		page.awaitText("#details", tt.want)
	}

	set("price", "high")
	page.awaitText("#details", "high")
}

// TestPageAfterOrderlyStop: at no time does the page blame the network.
func TestPageAfterOrderlyStop(t *testing.T) {
	long.Test(t)
	browser := startBrowser(t)
	cluster := kithtest.Start(t, 3, kithtest.Options{})
	cluster.AwaitAlive()
	page := open(t, browser, serve(t, cluster.Node("alpha")).url+"/ui#token="+readToken)
	page.awaitText("#verdict", "All 3 nodes are healthy")

	page.is(`((findings) => new MutationObserver(() => (window.shown ??= new Set()).add(findings.querySelector("li")?.innerText))
		.observe(findings, {subtree: true, childList: true, characterData: true}))(document.querySelector("#findings"))`)
	cluster.Leave("bravo")
	page.awaitText("#findings li", "bravo has stopped")
	page.screenshots("stopped")

	shown, err := chromedp.Run(page.ctx, chromedp.Evaluate[string](`[...shown].join("\n")`))
	if err != nil || strings.Contains(shown, "cannot reach") {
		t.Errorf("the first finding has been:\n%s\n%v", shown, err)
	}
}

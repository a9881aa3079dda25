package web

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
)

// TestPageFollowsFindings: the page shows what has failed a readiness probe, until that ends.
func TestPageFollowsFindings(t *testing.T) {
	long.Test(t)
	browser := startBrowser(t)
	node := kithtest.Start(t, 1, kithtest.Options{}).Node("alpha")
	page := open(t, browser, serve(t, node).url+"/ui#token="+readToken)
	page.awaitText("#verdict", "The node is healthy")

	remove := node.RequireForReady("cache", func() error { return errors.New("empty") })
	if err := node.CheckReady(t.Context()); !errors.Is(err, kith.ErrNotReady) {
		t.Fatal(err)
	}
	page.awaitText("#verdict", "needs attention")
	page.awaitText("#findings", `"cache" fails: empty`)
	page.screenshots("unready")

	checkRawError(page)

	remove()
	page.awaitText("#verdict", "The node is healthy")
}

// TestPageShowsNotices: a notice does not change the verdict.
func TestPageShowsNotices(t *testing.T) {
	long.Test(t)
	browser := startBrowser(t)
	node := kithtest.Start(t, 1, kithtest.Options{}).Node("alpha")
	report := journal.Report{Set: "orders", Kind: journal.BusyEncoding}
	if _, err := node.KV().Set(t.Context(), report.Key(), []byte("a worker is busy")); err != nil {
		t.Fatal(err)
	}

	page := open(t, browser, serve(t, node).url+"/ui#token="+readToken)
	page.awaitText("#findings", "a worker is busy")
	page.awaitText("#verdict", "The node is healthy")
	page.screenshots("notice")
}

// TestPageCountsJobOnce: all nodes know of a failed job, and none of them is at fault.
func TestPageCountsJobOnce(t *testing.T) {
	long.Test(t)
	browser := startBrowser(t)
	c := kithtest.Start(t, 3, kithtest.Options{})
	node := c.Node("alpha")

	const record = `{"next": "2999-01-01T00:00:00Z", "claimed": "2020-01-01T00:00:00Z", "last": {"error": "no space"}}`
	if _, err := node.KV().Set(t.Context(), "cron/report", []byte(record)); err != nil {
		t.Fatal(err)
	}
	for _, n := range c.Nodes() {
		c.Await("the finding", func() bool { return strings.Contains(fmt.Sprint(n.Status().Findings), "job report") })
	}

	page := open(t, browser, serve(t, node).url+"/ui#token="+readToken)
	page.awaitText("#checks", "Examined at")
	page.awaitText("#findings", "job report has failed")
	page.awaitText("#verdict", "one thing needs attention")
}

// checkRawError: an error of the program neither fills the headline nor turns prose into code.
func checkRawError(page *tab) {
	const summary = `Shard 3 of "a: b" is in quarantine`
	const detail = "unexpected `x in the input"

	page.await(fmt.Sprintf(`(Promise.all([import("/ui/dom.js"), import("/ui/health.js")]).then(([dom, health]) => {
		const findings = [{level: "problem", about: "shards", summary: %q, detail: %q}];
		window.headline = health.verdict({status: {consensus: {}, findings}, nodes: []}).text.join("");
		window.commands = [...dom.el("p", {}, dom.prose(%q)).querySelectorAll("code")].map((c) => c.textContent).join();
	}), true)`, summary, detail, detail+"; run `kith status` (`ss -l`)"))
	page.await(fmt.Sprintf(`window.headline === %q`, summary+"; the rest of the cluster works"))
	page.await(`window.commands === "kith status,ss -l"`)
}

// TestPageBlamesOddList: the headline is about the machine with the odd list, not the node that it lacks.
func TestPageBlamesOddList(t *testing.T) {
	long.Test(t)
	node := kithtest.Start(t, 1, kithtest.Options{}).Node("alpha")
	page := open(t, startBrowser(t), serve(t, node).url+"/ui#token="+readToken)
	page.awaitText("#verdict", "The node is healthy")

	const odd = `{code: "peers-list-differs", level: "warning", nodes: ["charlie"], summary: "charlie's peers list lacks bravo"}`
	for findings, want := range map[string]string{
		`{code: "cluster-incomplete", level: "problem"}, {code: "peers-lists-disagree", level: "problem"}`: "The cluster cannot form, because the peers lists differ",
		odd: "The cluster works, but charlie needs attention",
	} {
		page.await(fmt.Sprintf(`(Promise.all([import("/ui/dom.js"), import("/ui/health.js")]).then(([dom, health]) => {
			const nodes = ["alpha", "bravo", "charlie"].map((name) => ({name}));
			window.headline = dom.el("p", {}, health.verdict({status: {consensus: {}, findings: [%s]}, nodes}).text).textContent;
		}), true)`, findings))
		page.await(fmt.Sprintf(`window.headline === %q`, want))
	}
}

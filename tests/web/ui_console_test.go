package web

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/lock"
)

// awaitColumn waits until the headings of the rows in the details are these, separated by commas.
func (b *tab) awaitColumn(want string) {
	b.t.Helper()
	b.await(fmt.Sprintf(`[...document.querySelectorAll("#details tbody th")].map((cell) => cell.innerText).join() === %q`, want))
}

func (b *tab) sortBy(title string) {
	b.t.Helper()
	b.await(fmt.Sprintf(`[...document.querySelectorAll("button.sort")].filter((e) => e.textContent === %q).map((e) => e.click()).length`, title))
}

// TestPageOfQueues: the times, leaders and successors of locks and groups, their counts and their order.
func TestPageOfQueues(t *testing.T) {
	long.Test(t)
	var waiting sync.WaitGroup
	t.Cleanup(waiting.Wait)

	browser := startBrowser(t)
	node := kithtest.Start(t, 1, kithtest.Options{}).Node("alpha")
	acquire := func(name, as string, limit int) *lock.Held {
		held, err := node.Lock(name, lock.Limit(limit), lock.As(as)).Acquire(t.Context())
		if err != nil && t.Context().Err() == nil {
			t.Error(err)
		}
		return held
	}

	acquire("pool", "one", 2)
	acquire("pool", "two", 2)
	waiting.Go(func() { acquire("pool", "three", 2) })
	first := acquire("backup", "first", 1)
	waiting.Go(func() { acquire("backup", "second", 1) })
	for _, name := range []string{"a", "b", "c"} {
		if _, err := node.Group("scheduler", group.ByPID(2)).Join(t.Context(), group.Name(name)); err != nil {
			t.Fatal(err)
		}
	}

	page := open(t, browser, serve(t, node).url+"/ui#token="+readToken)
	page.await(`document.querySelector("#sections [href='#locks']")?.dataset.count === "2"`)
	page.click("Groups")
	page.click("scheduler")
	page.awaitText("#details", "a and b lead.")

	page.click("Locks")
	page.click("pool")
	page.awaitText("#details", "If the holder died now, three would get the lock")
	page.await(`!document.querySelector("#details").innerText.includes("would be free")`)

	// The second holder of backup waits for longer than the page will say that it has held the lock.
	page.click("Locks")
	page.click("backup")
	page.await(`/second\s.*\s([3-9]|\d\d) s/.test(document.querySelector("#details").innerText)`)
	released := time.Now()
	if err := first.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	page.awaitText("#details", "second has held this lock for ")
	if shown := page.text(".explanation strong:nth-of-type(2)"); !strings.HasSuffix(shown, " ms") {
		held, err := time.ParseDuration(strings.ReplaceAll(shown, " ", ""))
		if err != nil || held > time.Since(released)+time.Second {
			t.Errorf("it has held the lock for %s, %v after the grant", shown, time.Since(released))
		}
	}

	page.click("Locks")
	page.awaitColumn("backup,pool")
	page.sortBy("Held for")
	page.sortBy("Held for")
	page.awaitColumn("pool,backup")
	page.await(`document.querySelector("[aria-sort=descending]").innerText.startsWith("Held for")`)
	page.screenshots("locks")

	page.run(chromedp.EmulateViewport(390, 844))
	page.await(`[...document.querySelectorAll("#sections a")].map((a) => a.getBoundingClientRect()).every((box) => box.right <= innerWidth && box.bottom < 180)`)
}

// TestPageOfOutage: the page of a leader that loses both other voters never says that the cluster works
// without them, and advises once.
func TestPageOfOutage(t *testing.T) {
	long.Test(t)
	browser := startBrowser(t)
	cluster := kithtest.Start(t, 3, kithtest.Options{})
	cluster.AwaitAlive()
	alpha := cluster.Node("alpha")
	if err := alpha.TransferLeader(t.Context(), "alpha"); err != nil {
		t.Fatal(err)
	}

	page := open(t, browser, serve(t, alpha).url+"/ui#token="+readToken)
	page.awaitText("#verdict", "All 3 nodes are healthy")
	page.is(`((verdict) => new MutationObserver(() => (window.shown ??= new Set()).add(verdict.innerText))
		.observe(verdict, {subtree: true, childList: true, characterData: true}))(document.querySelector("#verdict"))`)

	cluster.Kill("bravo")
	cluster.Kill("charlie")
	page.awaitText("#health.outage", "Writes are stopped: there is no leader")
	page.awaitText("#findings", "charlie does not run")
	page.awaitText("#findings li", "There is no leader")
	page.await(`document.querySelector("#findings").textContent.split("kith recover").length === 2`)
	page.await(`![...shown].some((text) => text.includes("without them"))`)
	page.screenshots("outage")

	// The moment before the leader steps down is short, so the page also gets it as data.
	page.is(`import("/ui/health.js").then(({verdict}) => {
		const members = ["alpha", "bravo", "charlie"].map((name) => ({name, voter: true, connected: name === "alpha"}));
		const nodes = members.map(({name, connected}) => ({name, in_peers_file: true, status: connected ? "alive" : "failed"}));
		const status = {name: "alpha", consensus: {state: "leader", leader: "alpha", members}, findings: [{code: "peer-missing", level: "problem"}]};
		window.level = verdict({status, nodes}).level;
	})`)
	page.await(`window.level === "outage"`)
}

// TestCharts: a chart has axes, the value under the pointer, and a gap.
func TestCharts(t *testing.T) {
	long.Test(t)
	node := kithtest.Start(t, 1, kithtest.Options{}).Node("alpha")
	page := open(t, startBrowser(t), serve(t, node).url+"/ui#token="+readToken)
	page.awaitText("#verdict", "healthy")

	// Five minutes of samples, which rise from 1 ms to 7 ms, without the third minute.
	page.is(`import("/ui/latency.js").then(({record}) => {
		const now = Date.now, end = now();
		for (let s = 0; s <= 300; s += 5) {
			Date.now = () => end - 300_000 + 1000 * s;
			if (s <= 120 || s >= 180) record("trips", "far", 1 + s / 50);
		}
		Date.now = now;
		location.hash = "latency";
	})`)

	const figure = `document.querySelector("[aria-label='Round trip'] figure")`
	page.await(figure + `?.querySelector(".line").getAttribute("d").split("M").length === 3`)
	page.await(`/^0,4 ms,8 ms,.*:\d\d,.*:\d\d$/.test([...` + figure + `.querySelectorAll("text")].map((e) => e.textContent))`)

	point := func(share float64) {
		page.is(fmt.Sprintf(`((box) => %s.dispatchEvent(new PointerEvent("pointermove", {clientX: box.left + %v * box.width})))(%[1]s.querySelector(".grid").getBoundingClientRect())`,
			figure, share))
	}
	point(0.5)
	page.awaitText("[aria-label='Round trip'] figcaption", "no data")
	point(0)
	page.awaitText("[aria-label='Round trip'] figcaption", "1 ms")
	page.screenshots("charts")
}

// TestPageAfterRestart: the agent comes back with another token, and the form says nothing of a lost connection.
func TestPageAfterRestart(t *testing.T) {
	long.Test(t)
	browser := startBrowser(t)
	node := kithtest.Start(t, 1, kithtest.Options{}).Node("alpha")

	var api atomic.Pointer[httpapi.Handler]
	api.Store(httpapi.New(node, httpapi.Options{Token: readToken}))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := api.Load()
		if h == nil {
			panic(http.ErrAbortHandler)
		}
		h.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)

	page := open(t, browser, server.URL+"/ui#token="+readToken)
	page.awaitText("#verdict", "healthy")
	api.Store(nil)
	server.CloseClientConnections()
	page.awaitText("#top", "connection lost")

	api.Store(httpapi.New(node, httpapi.Options{Token: "another"}))
	page.awaitText("#verdict", "This page needs a token")
	page.await(`!document.body.innerText.includes("connection lost")`)
	page.screenshots("token")

	page.run(chromedp.SendKeys("#token", "another"))
	page.click("Continue")
	page.awaitText("#verdict", "healthy")
}

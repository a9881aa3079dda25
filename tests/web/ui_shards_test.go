package web

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/shard"
)

// TestShardMap: the page shows who owns which shard, also while one does not drain or has no owner.
func TestShardMap(t *testing.T) {
	long.Test(t)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)

	browser := startBrowser(t)
	cluster := kithtest.Start(t, 3, kithtest.Options{})
	run := func(node, name string, count int, fn func(context.Context, *shard.Shard) error) {
		set := cluster.Node(node).Shards(name, count)
		running.Go(func() { set.Run(t.Context(), fn) })
	}
	idle := func(context.Context, *shard.Shard) error { return nil }

	page := open(t, browser, serve(t, cluster.Node("charlie")).url+"/ui#token="+readToken)
	page.click("Shards")
	page.awaitText("#details", "No set of shards has workers.")

	// shown returns the shards of tenants by node, such as "alpha 0,1;bravo 2,3".
	const tenants = `[...document.querySelectorAll(".shard-set")].find((set) => set.querySelector("h3").textContent === "tenants")`
	const shown = `[...` + tenants + `?.querySelector("table").tBodies[0].rows ?? []]` +
		`.map((row) => row.cells[0].textContent + " " + [...row.querySelectorAll("li")].map((e) => e.textContent)).join(";")`

	proceed := make(chan struct{})
	letDrain := sync.OnceFunc(func() { close(proceed) })
	defer letDrain()
	run("alpha", "tenants", 6, func(_ context.Context, s *shard.Shard) error {
		<-s.Draining()
		<-proceed
		return nil
	})
	page.await(shown + ` === "alpha 0,1,2,3,4,5"`)

	run("bravo", "tenants", 6, idle)
	run("alpha", "large", 300, idle)
	run("bravo", "large", 300, idle)
	run("bravo", hostile, 2, func(_ context.Context, s *shard.Shard) error {
		if s.Index() == 1 {
			return errors.New("on purpose")
		}
		return nil
	})

	page.awaitText("#details", "3 shards moving")
	page.awaitText("#details", "draining for ")
	page.await(tenants + `.querySelectorAll("li.moving").length === 3`)
	page.awaitText("#details", hostile)
	page.await(`document.querySelector("li.unowned")?.textContent === "1" && !document.querySelector("main img")`)
	page.await(`[...document.querySelectorAll(".shard-map path.owned")].map((e) => e.getAttribute("d").split("M").length - 1).join() === "150,150"`)
	page.screenshots("shards")

	letDrain()
	page.await(`/^alpha \d,\d,\d;bravo \d,\d,\d$/.test(` + shown + `)`)

	page.awaitText("#verdict", "; the rest of the cluster works")
	page.click("Nodes")
	page.awaitText("#findings", "on purpose")
	page.click("Shards")

	cluster.Kill("alpha")
	page.await(shown + ` === "bravo 0,1,2,3,4,5"`)
	page.await(`document.querySelector("#findings").textContent.includes("no owner for shard 1 of ")`)
}

// TestOldState: without a majority, the page marks the replicated state as old, until the majority
// is back.
func TestOldState(t *testing.T) {
	long.Test(t)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)

	browser := startBrowser(t)
	cluster := kithtest.Start(t, 3, kithtest.Options{})
	set := cluster.Node("alpha").Shards("tenants", 4)
	running.Go(func() { set.Run(t.Context(), func(context.Context, *shard.Shard) error { return nil }) })

	// A condition of the program says nothing about the age of the state.
	charlie := cluster.Node("charlie")
	charlie.RequireForReady("cache", func() error { return errors.New("loading") })

	page := open(t, browser, serve(t, charlie).url+"/ui#token="+readToken)
	page.click("Latency")
	page.await(`document.querySelector("[aria-label='Confirmed read'] figure")`)
	page.click("Shards")
	page.awaitText("#details", "each has an owner")
	page.await(`!document.querySelector(".old, .notice")`)

	cluster.Kill("bravo")
	cluster.Kill("alpha")
	page.awaitText("#verdict", "there is no leader")
	page.awaitText("#details", "owners not confirmed")
	page.await(`!document.querySelector("#details .mark.ok")`)
	page.screenshots("old")
	page.click("Nodes")
	page.awaitText("#nodes", "not confirmed")

	for _, section := range []string{"Locks", "Groups", "Keys", "Scheduled", "Shards"} {
		page.click(section)
		page.awaitText("#title", section)
		page.awaitText("#details.old .notice", "last state that charlie knows. A majority of the voters last confirmed it at ")
	}

	cluster.Restart("bravo")
	page.await(`!document.querySelector(".old, .notice")`)
}

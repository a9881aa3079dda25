package web

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/node/clientlist"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/jobs"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport/zmtp"
)

// connectClient admits a ZeroMQ client, and connects it to a node until the test ends.
func connectClient(t *testing.T, c *kithtest.Cluster, node, name string) {
	t.Helper()
	keys := clusterkey.NewCurvePair()
	list, err := clientlist.Admin{Node: c.Node(node), Self: node}.Add(t.Context(), name, keys.Public)
	if err != nil {
		t.Fatal(err)
	}

	conn, err := net.Dial("tcp", netip.AddrPortFrom(c.Addr(node), c.Node(node).Self().Port).String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	if _, err := zmtp.NewSocket(t.Context(), conn, zmtp.SocketConfig{Type: zmtp.REQ, ServerKey: list.ServerKey, Keys: keys}); err != nil {
		t.Fatal(err)
	}
}

// TestPageOfNode: a node's page shows its work, which moves when the button drains the node.
func TestPageOfNode(t *testing.T) {
	long.Test(t)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)

	browser := startBrowser(t)
	cluster := kithtest.Start(t, 3, kithtest.Options{})
	cluster.AwaitAlive()
	alpha, bravo, ctx := cluster.Node("alpha"), cluster.Node("bravo"), t.Context()
	untilEnd := func(ctx context.Context) error { <-ctx.Done(); return nil }

	leads := make(chan struct{})
	announce := sync.OnceFunc(func() { close(leads) })
	running.Go(func() {
		bravo.Group("scheduler").Lead(ctx, 1, func(ctx context.Context) error { announce(); return untilEnd(ctx) })
	})
	<-leads
	running.Go(func() { alpha.Group("scheduler").Lead(ctx, 1, untilEnd) })
	for _, node := range cluster.Nodes() {
		running.Go(func() { node.Shards("tenants", 6).Run(ctx, func(context.Context, *shard.Shard) error { return nil }) })
	}
	if _, err := bravo.Lock("backup").Acquire(ctx); err != nil {
		t.Fatal(err)
	}
	connectClient(t, cluster, "bravo", "<b>desk")

	finish := make(chan struct{})
	deploys := jobs.New[string](bravo, "deploys", jobs.Options{})
	worker := deploys.Worker(1, func(ctx context.Context, _ *jobs.Job[string]) error {
		select {
		case <-finish:
		case <-ctx.Done():
		}
		return nil
	})
	running.Go(func() { worker.Run(ctx) })
	if _, err := deploys.Add(ctx, "production", jobs.ID("v17")); err != nil {
		t.Fatal(err)
	}

	page := open(t, browser, serve(t, alpha).url+"/ui#token="+url.QueryEscape(fullToken))
	page.click("bravo")
	awaitPanel := func(title, text string) {
		t.Helper()
		page.awaitText(fmt.Sprintf("section[aria-label=%s]", title), text)
	}
	for title, text := range map[string]string{
		"State": "listed", "Links": "charlie", "Leads": "scheduler", "Holds": "backup", "Shards": "tenants\t2\t6", "Jobs": "v17", "Clients": "<b>desk",
	} {
		awaitPanel(title, text)
	}
	page.screenshots("node")

	// Without another worker, bravo would continue to lead the queue.
	relief := jobs.New[string](alpha, "deploys", jobs.Options{}).Worker(1, func(context.Context, *jobs.Job[string]) error { return nil })
	running.Go(func() { relief.Run(ctx) })
	close(finish)
	page.click("Drain …")
	page.awaitText("dialog", "bravo hands its leaders")
	page.click("Drain")
	awaitPanel("State", "nothing is left to hand over")
	awaitPanel("Leads", "It leads no group.")
	awaitPanel("Holds", "backup")
	page.screenshots("drained")

	page.click("Undrain …")
	page.click("Undrain")
	awaitPanel("State", "takes work")
}

// TestPageOfJobs: jobs that were set aside show their errors, and run again after a click.
func TestPageOfJobs(t *testing.T) {
	long.Test(t)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)

	browser := startBrowser(t)
	node := kithtest.Start(t, 1, kithtest.Options{}).Node("alpha")
	mails := jobs.New[string](node, "mails & more", jobs.Options{})
	add := func(id, args string, options ...jobs.Option) {
		if _, err := mails.Add(t.Context(), args, append(options, jobs.ID(id))...); err != nil {
			t.Fatal(err)
		}
	}

	var fixed atomic.Bool
	worker := mails.Worker(2, func(ctx context.Context, job *jobs.Job[string]) error {
		switch {
		case job.Args == "slow":
			<-ctx.Done()
		case !fixed.Load():
			return fmt.Errorf("%w: the server says %s", jobs.ErrGiveUp, hostile)
		}
		return nil
	})
	running.Go(func() { worker.Run(t.Context()) })
	for _, id := range []string{"a", "b", "c&id=d"} {
		add(id, "ann@example.com")
	}
	add("first", "slow", jobs.Limit("slow", 1))
	add("second", "slow", jobs.Limit("slow", 1))

	api := serve(t, node).url
	page := open(t, browser, api+"/ui#token="+url.QueryEscape(fullToken))
	page.await(`document.querySelector("#sections [href='#jobs']")?.dataset.count === "5"`)
	page.click("Jobs")
	page.click("mails & more")
	page.awaitColumn("a\n\"ann@example.com\",b\n\"ann@example.com\",c&id=d\n\"ann@example.com\",first\n\"slow\",second\n\"slow\"")
	page.awaitText("[aria-label='Set aside']", hostile)
	page.awaitText("[aria-label='Running']", "first")
	page.awaitText("[aria-label='Waiting']", "second")
	page.screenshots("jobs")

	reader := open(t, browser, api+"/ui#token="+readToken)
	reader.click("Jobs")
	reader.click("mails & more")
	reader.awaitText("#details", "Set aside")
	reader.await(`!document.querySelector("#details").innerText.includes("Retry") && !document.querySelector("main img")`)

	fixed.Store(true)
	page.click("Retry …") // the last one
	page.click("Retry")
	page.await(`!document.querySelector("#details").innerText.includes("c&id=d")`)
	page.awaitText("[aria-label='Set aside'] h3", "2")

	page.click("Retry all …")
	page.click("Retry all")
	page.awaitColumn("first\n\"slow\",second\n\"slow\"")
}

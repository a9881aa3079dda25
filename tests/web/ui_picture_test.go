package web

import (
	"context"
	"flag"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/shard"
)

var picturePath = flag.String("picture", "", "write the README's picture of the status page to this `file`")

// TestPicture takes the README's picture of the status page; see "make picture". The page must
// show a healthy cluster, and no path of the machine that runs the test.
func TestPicture(t *testing.T) {
	long.Test(t)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)

	browser := startBrowser(t)
	cluster := kithtest.Start(t, 3, kithtest.Options{})
	cluster.AwaitAlive()

	idle := func(context.Context, *shard.Shard) error { return nil }
	for _, node := range cluster.Nodes() {
		running.Go(func() { node.Shards("tenants", 24).Run(t.Context(), idle) })
	}
	for name, holder := range map[string]string{"backup": "alpha", "billing": "bravo"} {
		if _, err := cluster.Node(holder).Lock(name).Acquire(t.Context()); err != nil {
			t.Fatal(err)
		}
	}

	page := open(t, browser, serve(t, cluster.Node("alpha")).url+"/ui#token="+readToken)
	page.run(chromedp.EmulateViewport(1120, 400))
	page.click("Shards")
	page.await(`[...document.querySelector(".shard-set table")?.tBodies[0].rows ?? []]` +
		`.map((row) => row.querySelectorAll("li:not(.moving)").length).join() === "8,8,8"`)
	page.click("Nodes")
	page.awaitText("#verdict", "All 3 nodes are healthy")
	page.awaitText("#figures", "% of")

	if text := page.text("body"); strings.Contains(text, filepath.Dir(t.TempDir())) {
		t.Fatalf("the page shows a path:\n%s", text)
	}

	path := *picturePath
	if path == "" {
		path = filepath.Join(t.ArtifactDir(), "status-page.png")
	}
	if err := page.save(path); err != nil {
		t.Fatal(err)
	}
}

package web

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/forward"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
)

// TestPageShowsForwardingAndQuota: names are plain text, whatever the metrics must escape in them.
func TestPageShowsForwardingAndQuota(t *testing.T) {
	long.Test(t)
	var leading sync.WaitGroup
	t.Cleanup(leading.Wait)

	browser := startBrowser(t)
	node := kithtest.Start(t, 1, kithtest.Options{}).Node("alpha")
	if err := node.SetLimits(t.Context(), kith.Limits{StateBytes: 16 << 20}); err != nil {
		t.Fatal(err)
	}
	if _, err := node.KV().Set(t.Context(), "large", make([]byte, 512<<10)); err != nil {
		t.Fatal(err)
	}

	page := open(t, browser, serve(t, node).url+"/ui#token="+readToken)
	page.awaitText("#figures", "Keys\n512 KiB\n3 % of 16 MiB")
	page.click("Forwarding")
	page.awaitText("#details", "This node forwards no HTTP requests.")

	front := forward.Leader(node, node.Group("web"), forward.MaxWait(patience))
	leading.Go(func() {
		node.Group("web").Lead(t.Context(), 1, func(ctx context.Context) error { return front.Serve(ctx, http.NotFoundHandler()) })
	})
	vacant := forward.Leader(node, node.Group(hostile), forward.MaxWait(0))
	for _, h := range []http.Handler{front, front, front, vacant, vacant} {
		h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil))
	}

	page.awaitText("#details", hostile)
	page.await(`[...document.querySelectorAll("#details tbody tr")].map((row) => [...row.cells].slice(1).map((cell) => cell.textContent)).join(" ")` +
		` === "–,! 2,–,–,– 3,–,–,–,–"`)
	page.await(`!document.querySelector("main img")`)
	page.screenshots("forwarding")
}

package web

import (
	"errors"
	"testing"

	"github.com/kith-go/kith"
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
	page.awaitText("#findings", "not ready: cache: empty")
	page.screenshots("unready")

	remove()
	page.awaitText("#verdict", "The node is healthy")
}

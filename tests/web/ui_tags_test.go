package web

import (
	"strings"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
)

// TestPageOfTwoNodesWithTags: tags are plain text, and the lack of failover does not change the verdict.
func TestPageOfTwoNodesWithTags(t *testing.T) {
	long.Test(t)
	browser := startBrowser(t)
	node := kithtest.Start(t, 2, kithtest.Options{Configure: func(name string, cfg *kith.Config) {
		cfg.Tags = map[string]string{"role": "<b>" + name, "rack": "7"}
	}}).Node("alpha")

	page := open(t, browser, serve(t, node).url+"/ui#token="+readToken)
	page.awaitText("#nodes", "rack=7, role=<b>bravo")
	page.awaitText("#findings", "kith agent --tie-breaker")
	page.awaitText("#verdict", "All 2 nodes are healthy")

	if err := node.SetTags(map[string]string{"build": strings.Repeat("f", 200)}); err != nil {
		t.Fatal(err)
	}
	page.awaitText("#nodes", "build=fff")
	page.screenshots("tags")
}

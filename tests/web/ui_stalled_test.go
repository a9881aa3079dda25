package web

import (
	"net/http/httptest"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
)

// stalledNode reports what a node does whose disk hangs.
type stalledNode struct{ *kith.Node }

func (n stalledNode) Status() kith.Status {
	s := n.Node.Status()
	s.Consensus.State, s.Consensus.Leader, s.Consensus.Stalled = "stalled", "", 25*time.Second
	s.Problems = append(s.Problems, "consensus: check the disk")
	return s
}

// TestPageOfStalledNode: the page of a stalled node vouches for nothing.
func TestPageOfStalledNode(t *testing.T) {
	long.Test(t)
	browser := startBrowser(t)
	cluster := kithtest.Start(t, 1, kithtest.Options{})
	node := cluster.Node("alpha")
	if _, err := node.Lock("backup").Acquire(t.Context()); err != nil {
		t.Fatal(err)
	}

	server := httptest.NewServer(httpapi.New(stalledNode{node}, httpapi.Options{Token: fullToken, ReadToken: readToken}))
	t.Cleanup(server.Close)

	page := open(t, browser, server.URL+"/ui#token="+readToken)
	page.awaitText("#verdict", "alpha is stalled, and cannot tell whether the cluster works")
	page.awaitText("#findings", "check the disk")
	page.awaitText("#nodes .mark.problem", "stalled")

	page.click("Locks")
	page.click("backup")
	page.awaitText("#details.old", "has held this lock")
	page.await(`!document.querySelector("#details").innerText.includes("If the holder died now")`)
}

package web

import (
	"context"
	"sync"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/transport"
)

func TestPageNamesHeaviestUsers(t *testing.T) {
	long.Test(t)
	browser := startBrowser(t)
	node := kithtest.Start(t, 1, kithtest.Options{}).Node("alpha")
	if _, err := node.KV().Set(t.Context(), "<b>import/1", nil); err != nil {
		t.Fatal(err)
	}

	hang := func(ctx context.Context, _ transport.Message) (transport.Message, error) {
		<-ctx.Done()
		return transport.Message{}, ctx.Err()
	}
	if err := node.Handle("slow", hang, transport.Concurrency(1)); err != nil {
		t.Fatal(err)
	}
	var callers sync.WaitGroup
	t.Cleanup(callers.Wait)
	for range 5 {
		callers.Go(func() { node.Call(t.Context(), "slow", nil) })
	}

	page := open(t, browser, serve(t, node).url+"/ui#token="+readToken)
	page.awaitText("#findings", "calls wait for handlers")
	page.awaitText("#findings", `"<b>import/"`)
	page.screenshots("overloaded")
}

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

	hang := func(ctx context.Context, _ transport.Message) (transport.Message, error) {
		<-ctx.Done()
		return transport.Message{}, ctx.Err()
	}
	if err := node.Handle("<b>slow", hang, transport.Concurrency(1)); err != nil {
		t.Fatal(err)
	}
	var callers sync.WaitGroup
	t.Cleanup(callers.Wait)
	for range 5 {
		callers.Go(func() { node.Call(t.Context(), "<b>slow", nil) })
	}

	page := open(t, browser, serve(t, node).url+"/ui#token="+readToken)
	page.awaitText("#findings", "calls wait for handlers")
	page.awaitText("#findings", `"<b>slow" (4 waiting)`)
	page.screenshots("overloaded")
}

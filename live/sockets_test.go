package live_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/live"
)

// In HTTP/2, the server's WriteTimeout also resets a stream that is idle.
func TestHTTP2(t *testing.T) {
	long.Test(t)
	const timeout = time.Second
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	node := kithtest.Start(t, 1, kithtest.Options{Logger: slog.New(slog.DiscardHandler)}).Node("alpha")
	hub, err := live.New(node, hubName)
	must(err)
	must(node.Ready(t.Context()))

	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		hub.Serve(w, r, live.Stream{Topics: []string{"t"}})
	}))
	server.EnableHTTP2 = true
	server.Config.WriteTimeout = timeout
	server.StartTLS()
	defer server.Close()

	var reply *http.Response
	wait.NoError(t, func() (err error) { // on a busy machine, the time-out can end the TLS handshake
		reply, err = server.Client().Get(server.URL)
		return err
	})
	if reply.ProtoMajor != 2 {
		t.Fatalf("got %s", reply.Proto)
	}
	b := newTab()
	var reading sync.WaitGroup
	defer reading.Wait()
	defer reply.Body.Close()
	reading.Go(func() { b.read(reply.Body) })

	time.Sleep(timeout * 3 / 2)
	must(hub.Publish(t.Context(), live.Event{Topics: []string{"t"}, Data: "late"}))
	wait.Until(t, "the event", func() bool { return slices.Equal(b.received(), []string{reload, "late"}) })

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	must(server.Config.Shutdown(ctx))
}

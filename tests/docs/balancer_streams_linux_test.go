package docs

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// TestBalancersCarryStreams opens more event streams than a browser has HTTP/1 connections. They use
// HTTP/2, survive a long silence, and end at the replica when the browser closes them.
func TestBalancersCarryStreams(t *testing.T) {
	long.Costly(t)
	const (
		tabs    = 10
		silence = 80 * time.Second // above haproxy's "timeout client" and the defaults of nginx
	)

	var serving atomic.Int64
	silenceOver := make(chan struct{})
	ready := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	local := strings.NewReplacer(asAllReplicas(t, ready, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/events" {
			return
		}
		serving.Add(1)
		defer serving.Add(-1)

		w.Header().Set("Content-Type", "text/event-stream")
		fmt.Fprintln(w, "data: first")
		http.NewResponseController(w).Flush()
		select {
		case <-silenceOver:
			fmt.Fprintln(w, "data: second")
			http.NewResponseController(w).Flush()
		case <-r.Context().Done():
		}
		<-r.Context().Done()
	})...)

	_, haproxy := startHAProxy(t, local, "")
	var streams []*http.Response
	for _, site := range []string{haproxy, startNginx(t, local)} {
		awaitOK(t, site)
		for range tabs {
			stream := open(t, site+"/events", nil)
			if stream.ProtoMajor != 2 {
				t.Fatalf("%s speaks %s", site, stream.Proto)
			}
			wantLine(t, stream.Body, "data: first\n")
			streams = append(streams, stream)
		}
	}

	time.Sleep(silence)
	close(silenceOver)
	for _, stream := range streams {
		wantLine(t, stream.Body, "data: second\n")
		stream.Body.Close()
	}
	wait.Until(t, "the replica sees all hang-ups", func() bool { return serving.Load() == 0 })
}

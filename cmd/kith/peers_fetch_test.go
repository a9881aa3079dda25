package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/peers"
)

func serveList(t *testing.T, list string) (url string) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, list) }))
	t.Cleanup(srv.Close)
	return srv.URL
}

// A resolver needs more than 5 s while its first name server is down.
func TestFetchListWaitsForLookup(t *testing.T) {
	long.Test(t)
	t.Parallel()

	slow := &httptrace.ClientTrace{DNSStart: func(httptrace.DNSStartInfo) { time.Sleep(5100 * time.Millisecond) }}
	url := strings.Replace(serveList(t, threePeers), "127.0.0.1", "localhost", 1)
	if _, err := fetchList(httptrace.WithClientTrace(t.Context(), slow), peers.SyncerConfig{URL: url}, false); err != nil {
		t.Error(err)
	}
}

func TestFetchListWithFaults(t *testing.T) {
	url := serveList(t, strings.Replace(threePeers, `"pid": 2`, `"pid": 1`, 1))
	for _, force := range []bool{false, true} {
		if list, err := fetchList(t.Context(), peers.SyncerConfig{URL: url}, force); (err == nil) != force || (list != nil) != force {
			t.Errorf("with force %v: %v, %v", force, list, err)
		}
	}
}

package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
)

func TestSyncKeepsFileOfOtherCluster(t *testing.T) {
	const list = `{"info": {"cluster": %q}, "replicas": [{"pid": 1, "name": "alpha", "ip_address": "127.0.0.1", "port": %d}]}`
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, list, "mail", 6100)
	}))
	defer server.Close()

	for _, label := range []string{"web", "mail"} { // other ports on the same host are enough
		path := filepath.Join(t.TempDir(), "peers.json")
		t.Setenv("PEERS_PATH", path)
		if err := os.WriteFile(path, fmt.Appendf(nil, list, label, 6000), 0o600); err != nil {
			t.Fatal(err)
		}

		cli(t, "peers", "sync", "--url", server.URL).want(t, exitFailed, "another cluster")
		cli(t, "peers", "sync", "--url", server.URL, "--output", path).want(t, exitOK, "6100")
	}
}

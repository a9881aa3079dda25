package docs

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/peers"
)

// TestPeersPage runs the guide's program on the machine of alpha, with the guide's list in a file
// and at a URL.
func TestPeersPage(t *testing.T) {
	long.Test(t)
	const page = "docs/peers.md"
	program := build(t, firstBlock(t, page, "go", "package "))

	hostname, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	text := substitute(t, firstBlock(t, page, "json", ""), "apollo", hostname)
	file := save(t, t.TempDir(), "peers.json", text)
	if list, err := peers.LoadFrom(file); err != nil || list.Validate() != nil {
		t.Fatalf("the list is invalid: %v, %v", err, list.Validate())
	}

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Write([]byte(strings.Replace(text, "10.0.0.3", "10.0.0.9", 1)))
	}))
	defer server.Close()

	for url, charlie := range map[string]string{"": "10.0.0.3", server.URL: "10.0.0.9"} {
		got := run(t, t.TempDir(), []string{"PEERS_PATH=" + file, "PEERS_SYNC_URL=" + url, "PEERS_SYNC_APIKEY=key"}, program)
		want := "alpha can reach bravo at tcp://10.0.0.2:6000\nalpha can reach charlie at tcp://" + charlie + ":6000\n"
		if got != want {
			t.Errorf("with the URL %q, the program prints\n%swant\n%s", url, got, want)
		}
	}
}

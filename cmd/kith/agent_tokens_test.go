package main

import (
	"net/http"
	"path/filepath"
	"testing"

	"github.com/kith-go/kith/internal/base/safefile"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// TestAgentFollowsTokenFile replaces the token of a real agent.
func TestAgentFollowsTokenFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "token")
	replace := func(token string) {
		if err := safefile.Replace(path, []byte(token+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	replace("first-token")
	writePeers(t, dir, "alpha")
	url := launch(t, dir, "agent", "--json", "--http", "127.0.0.1:0", "--http-token-file", path).ready(t).HTTP

	replace("second-token")
	wait.Until(t, "the new token is valid", func() bool { return get(t, url+"/status", "second-token") == http.StatusOK })
	if code := get(t, url+"/status", "first-token"); code != http.StatusUnauthorized {
		t.Errorf("with the former token: %d", code)
	}
}

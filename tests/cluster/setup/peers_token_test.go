package setup_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

// A node gets its list with $PEERS_SYNC_TOKEN. With a token that the server refuses, it restarts as
// the same member, and names the variable.
func TestListBehindBearerToken(t *testing.T) {
	dir := sim.IsolatedEnv(t)
	var served atomic.Pointer[peers.Peers]
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer s3same" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		json.NewEncoder(w).Encode(served.Load())
	}))
	defer server.Close()
	t.Setenv("PEERS_SYNC_URL", server.URL)

	opts := kithtest.Options{Absent: kithtest.Names(1), Configure: func(_ string, cfg *kith.Config) {
		cfg.Peers, cfg.PeersPath = nil, filepath.Join(dir, "peers.json")
	}}
	kithtest.Virtual(t, 1, opts, func(t *testing.T, c *kithtest.Cluster) {
		served.Store(c.Peers())
		t.Setenv("PEERS_SYNC_TOKEN", "s3same")
		sim.StartReady(t, c, "alpha")
		sim.MustSet(t, c.Node("alpha"), "key", "")

		c.Leave("alpha")
		t.Setenv("PEERS_SYNC_TOKEN", "s3same-expired")
		sim.StartReady(t, c, "alpha")
		sim.AwaitProblem(t, c, c.Node("alpha"), "401", "$PEERS_SYNC_TOKEN")
		if status := sim.NoError(json.Marshal(c.Node("alpha").Status())); strings.Contains(string(status), "s3same") {
			t.Errorf("the status contains the token: %s", status)
		}
		if !sim.KeyExists(t, c.Node("alpha"), "key") {
			t.Error("the node has lost its state")
		}
	})
}

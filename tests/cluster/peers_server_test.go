package cluster_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/peers"
)

// One node fetches a list with a new entry, and fails. The entry is removed at the server before the
// others would have asked it again.
func TestShortLivedPeerOfServer(t *testing.T) {
	long.Test(t)
	dir := isolatedEnv(t)
	var served atomic.Pointer[peers.Peers]
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		json.NewEncoder(w).Encode(served.Load())
	}))
	defer server.Close()
	t.Setenv("PEERS_SYNC_URL", server.URL)
	t.Setenv("PEERS_SYNC_APIKEY", "test")

	opts := kithtest.Options{Conditions: lan, Absent: kithtest.Names(4), Patience: 3 * time.Minute}
	opts.Configure = func(name string, cfg *kith.Config) {
		cfg.Peers, cfg.PeersPath = nil, filepath.Join(dir, name+".json")
	}
	kithtest.Virtual(t, 4, opts, func(t *testing.T, c *kithtest.Cluster) {
		listed := func(n int) func() bool {
			return func() bool { return len(c.Node("alpha").Peers().Peers) == n }
		}

		three := sublist(c.Peers(), kithtest.Names(3)...)
		served.Store(three)
		c.Restart("alpha")
		c.Restart("bravo")
		startReady(t, c, "charlie")

		served.Store(c.Peers())
		c.Leave("charlie")
		startReady(t, c, "charlie")
		c.Await("delta is listed", listed(4))
		time.Sleep(5 * time.Second)

		c.Kill("charlie")
		served.Store(three)
		c.Await("delta is not listed", listed(3))
	})
}

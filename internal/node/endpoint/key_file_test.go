package endpoint_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/node/endpoint"
)

func TestSearchKey(t *testing.T) {
	t.Setenv("KITH_KEY_FILE", "")
	home, system := filepath.Join(t.TempDir(), "peers.json"), filepath.Join(t.TempDir(), "peers.json")
	key, other := clusterkey.New().Text(), clusterkey.New().Text()
	if err := os.WriteFile(filepath.Join(filepath.Dir(system), "key"), []byte(key), 0o600); err != nil {
		t.Fatal(err)
	}

	for name, tt := range map[string]struct {
		cfg        endpoint.Config
		addr, want string
	}{
		"needed":     {endpoint.Config{}, "10.0.0.1", key},
		"configured": {endpoint.Config{Key: other}, "10.0.0.1", other},
		"insecure":   {endpoint.Config{Insecure: true}, "10.0.0.1", ""},
		"loopback":   {endpoint.Config{}, "127.0.0.1", ""},
	} {
		list := listAt(1)
		list.Peers[0].IPAddr = tt.addr
		if err := tt.cfg.SearchKey(list, home, []string{home, system}); err != nil || tt.cfg.Key != tt.want {
			t.Errorf("%s: key %q, error %v, want %q", name, tt.cfg.Key, err, tt.want)
		}
	}
}

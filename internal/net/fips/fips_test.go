//go:debug fips140=only

package fips_test

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/testutil/leak"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/peers"
)

func TestMain(m *testing.M) { leak.Main(m) }

const cause = "fips140=only forbids"

// pair returns the configurations of two peers, and their log.
func pair(t *testing.T, cfg kith.Config) (both []kith.Config, log *process.Output) {
	t.Setenv("KITH_KEY_FILE", "")
	log = new(process.Output)
	cfg.Logger = slog.New(slog.NewTextHandler(log, nil))
	cfg.Peers = new(peers.Peers)

	for i, name := range []string{"alpha", "bravo"} {
		cfg.Peers.Peers = append(cfg.Peers.Peers, &peers.Peer{PID: uint32(i + 1), Name: name, IPAddr: "127.0.0.1", Port: ports.Reserve(t)})
		cfg.Name, cfg.Dir = name, t.TempDir()
		both = append(both, cfg)
	}
	return both, log
}

// startAndWrite starts a cluster, and writes a key.
func startAndWrite(t *testing.T, configs []kith.Config) {
	t.Helper()
	long.Test(t)
	var last *kith.Node
	for _, cfg := range configs {
		node, err := kith.Start(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer node.Close()
		last = node
	}

	if _, err := last.KV().Set(t.Context(), "color", []byte("green")); err != nil {
		t.Error(err)
	}
}

func TestStartRefusesKey(t *testing.T) {
	both, _ := pair(t, kith.Config{Key: clusterkey.New().Text()})
	node, err := kith.Start(t.Context(), both[0])
	if err == nil {
		node.Close()
	}
	if err == nil || !strings.Contains(err.Error(), cause) {
		t.Errorf("Start: %v", err)
	}
}

func TestClusterWithoutKeyWorks(t *testing.T) {
	both, log := pair(t, kith.Config{})
	startAndWrite(t, both)
	if log.Contains(cause) {
		t.Errorf("the log has a warning:\n%s", log)
	}
}

// Such a program has keys and locks, though no gossip, and must go on working.
func TestKeyWithoutMessagesWarns(t *testing.T) {
	cfg := kith.Config{Key: clusterkey.New().Text()}
	cfg.Messages.Off = true
	both, log := pair(t, cfg)
	startAndWrite(t, both)
	if !log.Contains(cause) {
		t.Errorf("the log does not name the cause:\n%s", log)
	}
}

package startlist

import (
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/internal/node/setup/endpoint"
	"github.com/kith-go/kith/internal/node/setup/locate"
	"github.com/kith-go/kith/internal/raft/bootstrap"
	"github.com/kith-go/kith/peers"
)

// The backup's list must stay the base, so that a peers file with the new names is an edit of it.
func TestDiscoveryKeepsRestoreOfOtherNames(t *testing.T) {
	pair := func(first, second string) *peers.Peers {
		return &peers.Peers{Peers: []*peers.Peer{
			{PID: 1, Name: first, IPAddr: "192.0.2.1", Port: 6000},
			{PID: 2, Name: second, IPAddr: "192.0.2.2", Port: 6000},
		}}
	}

	files, parent, backup := disk.System{}, t.TempDir(), pair("alpha", "bravo")
	t.Setenv("STATE_DIRECTORY", parent)
	dir := filepath.Join(parent, "kith", "delta")
	err := errors.Join(
		files.MkdirAll(dir),
		peerlist.Base{Read: backup}.Save(files, dir),
		bootstrap.InDirectory(files, dir).Save(bootstrap.NewCluster("delta", 0, time.Now())),
	)
	if err != nil {
		t.Fatal(err)
	}

	facts := locate.Facts{Joined: &locate.Joined{Name: "delta", List: pair("delta", "echo")}}
	facts.Name, facts.Joins, facts.Insecure = "delta", true, true
	var self endpoint.Config
	self.Host.FS, self.Log = files, slog.New(slog.DiscardHandler)

	if err := record(facts.Refresh(files), &self); err == nil || !strings.Contains(err.Error(), "$PEERS_PATH") {
		t.Errorf("got %v, want a refusal with the remedy", err)
	}
	if base, err := peerlist.LoadBase(files, dir); err != nil || !peerlist.Same(base.Read, backup) {
		t.Errorf("the base is %+v, %v", base, err)
	}
}

package setup_test

import (
	"testing"

	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
)

func writePeers(t *testing.T, list *peers.Peers, path string) {
	t.Helper()
	if err := list.Clone().Dump(path); err != nil {
		t.Fatal(err)
	}
}

func allAlive(names ...string) func(membership.View) bool {
	return func(v membership.View) bool {
		for _, name := range names {
			if m, _ := v.Find(name); m.Status != membership.StatusAlive {
				return false
			}
		}
		return true
	}
}

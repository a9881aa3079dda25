package web

import (
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
)

func TestPageShowsZones(t *testing.T) {
	long.Test(t)
	browser := startBrowser(t)

	zones := map[string]string{"alpha": "north", "bravo": "east", "charlie": "west"}
	cluster := kithtest.Start(t, 3, kithtest.Options{
		Configure: func(name string, cfg *kith.Config) { cfg.Zone = zones[name] },
	})

	page := open(t, browser, serve(t, cluster.Node("alpha")).url+"/ui#token="+readToken)
	for _, zone := range zones {
		page.awaitText("#nodes", "zone "+zone)
	}
}

package setup_test

import (
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

// The two voters that are left each have an old address of the other.
func TestOutdatedAddressesCostNoQuorum(t *testing.T) {
	long.Test(t)
	outdated := false
	opts := kithtest.Options{Conditions: sim.LAN, Configure: func(name string, cfg *kith.Config) {
		if other := map[string]string{"bravo": "charlie", "charlie": "bravo"}[name]; outdated {
			sim.Must(t, cfg.Peers.Update(other, func(p *peers.Peer) { p.Domain, p.IPAddr = "", "10.99.0.1" }))
		}
	}}

	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		time.Sleep(5 * time.Second)
		for _, name := range kithtest.Names(3) {
			c.Kill(name)
		}

		outdated = true
		bravo := c.Restart("bravo")
		time.Sleep(time.Minute)
		if p, err := bravo.Peers().Get("charlie"); err != nil || p.IPAddr != "10.99.0.1" {
			t.Fatalf("bravo does not use its own list: %v, %v", p, err)
		}

		c.Restart("charlie")
		sim.Must(t, bravo.Ready(sim.WithTimeout(t, 2*time.Minute)))
	})
}

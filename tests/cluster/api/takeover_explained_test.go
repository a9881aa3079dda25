package api_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/tests/sim"
)

// A holder slows down and then loses power. All other nodes show its TTL, from when gossip
// notices that until the takeover.
func TestLongTakeoverIsExplained(t *testing.T) {
	long.Test(t)
	for _, role := range holderRoles {
		t.Run(role, func(t *testing.T) {
			sim.WithObservers(t, 1, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster, _ []*kith.Node) {
				holder := sim.NodeByRole(t, c, role)
				sim.MustAcquire(t, holder, "l")
				if _, err := holder.Group("g").Join(t.Context()); err != nil {
					t.Fatal(err)
				}
				for i := range 15 {
					c.SetSchedulingDelay(holder.Name(), min(time.Duration(i+1)*100*time.Millisecond, time.Second))
					time.Sleep(time.Second)
				}

				ttl := holder.Status().Consensus.StretchedTTL.String()
				check := func(want bool) {
					t.Helper()
					for _, n := range c.Nodes() {
						notices := n.Status().Notices
						got := slices.ContainsFunc(notices, func(f kithtype.Finding) bool {
							return f.Code == "takeover-waits" && f.Subject == holder.Name() && strings.Contains(f.Text, ttl)
						})
						if got != want {
							t.Errorf("the TTL is %s, and %s has the notices %v", ttl, n.Name(), notices)
						}
					}
				}
				check(false)

				// Gossip probes in a random order, and each probe of a slow node takes seconds.
				c.PowerOff(holder.Name())
				c.Await("gossip has noticed the failure", func() bool {
					return !slices.ContainsFunc(c.Nodes(), func(n *kith.Node) bool {
						return c.Sees(n.Name(), holder.Name()) == membership.StatusAlive
					})
				})
				check(true)

				other := c.Nodes()[0]
				for _, text := range []string{
					fmt.Sprint(other.Lock("l").Explain(t.Context())),
					fmt.Sprint(other.Group("g").Explain(t.Context())),
				} {
					if !strings.Contains(text, "TTL "+ttl) {
						t.Errorf("the TTL %s is not in %s", ttl, text)
					}
				}

				sim.MustAcquire(t, other, "l")
				time.Sleep(time.Second)
				check(false)
			})
		})
	}
}

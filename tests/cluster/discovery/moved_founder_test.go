package discovery_test

import (
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

// A founder that lists only itself starts at a new address. That may be a copy, so it takes no part until
// the command in its status has run.
func TestFounderMoves(t *testing.T) {
	long.Test(t)
	withSites(t, func(t *testing.T, c *kithtest.Cluster) {
		s := newSite(t, c, 1, 2, 3)
		founder := s.machines["alpha"]
		founder.Config.Peers = sim.Sublist(founder.Config.Peers, "alpha")
		for _, name := range []string{"bravo", "charlie"} {
			s.machines[name].Config.Peers, s.machines[name].Config.Join = nil, founder.Addr.String()+":8318"
		}
		s.form(t, "shop")
		c.Await("three voters", func() bool { return len(sim.VoterNames(s.nodes["alpha"])) == 3 })
		time.Sleep(2 * time.Second)
		id := s.nodes["alpha"].Status().Consensus.RaftID

		s.kill("alpha")
		founder.Addr = sim.NewcomerAddr(6)
		founder.Config.Peers.Peers[0].IPAddr = founder.Addr.String()
		s.start(t, "alpha")
		alpha := s.nodes["alpha"]
		if _, err := alpha.KV().Set(sim.WithTimeout(t, 10*time.Second), "by", nil); err == nil {
			t.Fatal("what may be a copy writes")
		}

		const command = "`kith peers replace alpha --ip 10.0.1.6 --port 7318`"
		said := strings.Join(alpha.Status().Problems, "\n")
		if !strings.Contains(said, command) || strings.Contains(said, "lost") || !founder.Log.Contains(command) {
			t.Errorf("the status says:\n%s\nand the log:\n%s", said, founder.Log)
		}

		sim.Must(t, s.nodes["bravo"].EditPeers(t.Context(), func(list *peers.Peers) error {
			return list.Update("alpha", func(p *peers.Peer) { p.IPAddr = founder.Addr.String() })
		}))
		s.check(t, "shop")
		c.Await("alpha is healthy", func() bool { return alpha.Status().Healthy() && len(alpha.Peers().Peers) == 3 })
		if alpha.Status().Consensus.RaftID != id {
			t.Error("alpha is a new member")
		}
	})
}

package api_test

import (
	"testing"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/tests/sim"
)

// Clients see both tokens of a leader, and can use either.
func TestLeadTokenOverHTTP(t *testing.T) {
	sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
		ctx := t.Context()
		agents, stop := sim.NewAgents(t, c, []string{"alpha", "charlie"})
		defer stop()
		api := agents.Connect(0)
		defer api.Close()

		sim.NoError(c.Node("bravo").Group("db", group.ByPID(1)).Join(ctx))
		member := sim.NoError(c.Node("alpha").Group("db", group.ByPID(1)).Join(ctx))
		waited := member.Token()
		c.Kill("bravo")
		sim.Must(t, member.Wait(ctx, 1))

		q := sim.NoError(api.ExplainGroup(ctx, "db"))
		for _, token := range []uint64{waited, member.Token()} {
			if s, _ := q.Find(token); s.Token != waited || s.LeadToken != member.Token() || s.LeadToken <= waited {
				t.Errorf("the token %d finds %+v", token, s)
			}
			sim.NoError(api.IfHeld(queue.GroupFence("db", token, 1)).Set(ctx, "k", nil, client.WriteOptions{}))
		}

		sim.Must(t, api.RevokeGroup(ctx, "db", member.Token()))
		<-member.Context().Done()
	})
}

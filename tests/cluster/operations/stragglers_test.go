package operations_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/straggler"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/tests/sim"
)

// stragglersOf returns the causes of the node's findings about work that has not stopped.
func stragglersOf(n *kith.Node) (causes []string) {
	for _, f := range n.Status().Findings {
		if f.Code == "work-not-stopped" {
			causes = append(causes, f.Cause)
		}
	}
	return causes
}

func TestWorkThatDoesNotStopIsReported(t *testing.T) {
	long.Test(t)
	type order func(*testing.T, *kithtest.Cluster, context.CancelFunc)
	signal := func(_ *testing.T, _ *kithtest.Cluster, cancel context.CancelFunc) { cancel() }
	cutOff := func(t *testing.T, c *kithtest.Cluster, _ context.CancelFunc) {
		session := sim.SessionContext(t, c.Node("bravo"))
		c.Partition([]string{"bravo"})
		<-session.Done()
		c.Heal()
	}
	revokeLock := func(t *testing.T, c *kithtest.Cluster, _ context.CancelFunc) {
		alpha := c.Node("alpha")
		sim.Must(t, alpha.Lock("duty").Revoke(t.Context(), sim.LockQueue(t, alpha, "duty")[0].Token))
	}
	revokeLeader := func(name string) order {
		return func(t *testing.T, c *kithtest.Cluster, _ context.CancelFunc) {
			g := c.Node("alpha").Group(name)
			leader, err := g.Leader(t.Context())
			sim.Must(t, err)
			sim.Must(t, g.Revoke(t.Context(), leader.Token))
		}
	}

	for name, tt := range map[string]struct {
		how  sim.Holding
		tell order
		want string
	}{
		"canceled leader": {sim.AsLeader, signal, `the leader of group "duty"`},
		"lost leader":     {sim.AsLeader, cutOff, `the leader of group "duty"`},
		"revoked leader":  {sim.AsLeader, revokeLeader("duty"), `the leader of group "duty"`},
		"revoked member":  {sim.AsMember, revokeLeader("duty-members"), `a member of group "duty-members"`},
		"revoked lock":    {sim.AsHolder, revokeLock, `the holder of lock "duty"`},
		"lost shard":      {sim.AsShard, cutOff, `a shard of "duty"`},
	} {
		t.Run(name, func(t *testing.T) {
			withStopLog(t, 2, func(t *testing.T, c *kithtest.Cluster, log *stopLog) {
				bravo := c.Node("bravo")
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				wrong, stop := context.WithCancel(t.Context())
				go tt.how.Run(ctx, bravo, func(context.Context, func() <-chan struct{}) { <-wrong.Done() })
				time.Sleep(3 * time.Second)

				tt.tell(t, c, cancel)
				time.Sleep(straggler.MinPatience - time.Second)
				if got := stragglersOf(bravo); got != nil {
					t.Errorf("too early: %q", got)
				}

				time.Sleep(2 * time.Second)
				if got := stragglersOf(bravo); len(got) != 1 || !strings.HasPrefix(got[0], tt.want) {
					t.Errorf("got %q, want one finding about %s", got, tt.want)
				}
				log.want(t, "work was told to stop and has not")
				sim.Must(t, bravo.CheckReady(sim.WithTimeout(t, time.Minute)))

				stop()
				c.Await("the finding is gone", func() bool { return stragglersOf(bravo) == nil })
			})
		})
	}
}

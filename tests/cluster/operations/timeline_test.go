package operations_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/tests/sim"
)

// The timeline explains why a job has moved: its node crashed, and with it the session that its place in the group belonged to. A node
// that starts later does not present what it replays as new.
func TestTimelineExplainsFailover(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		lead, holder := sim.AwaitLeader(t, c), sim.NodeByRole(t, c, "follower")
		next := sim.OtherNodes(c, holder)[0]
		for _, n := range []*kith.Node{holder, next} {
			if _, err := n.Group("db").Join(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Minute)
		crash := time.Now()
		c.Kill(holder.Name())
		moved := "group db: " + next.Name() + " leads instead of " + holder.Name()
		for _, n := range c.Nodes() {
			c.Await("the timeline of "+n.Name()+" to explain the new leader of the group", func() bool { return find(n.Timeline(crash), moved) >= 0 })
			events := n.Timeline(crash)
			lost := find(events, "the session of "+holder.Name()+" was lost")
			i := find(events, moved)
			if lost < 0 || lost > i || events[i].Cause != events[lost].Text || events[i].ID != events[lost].ID {
				t.Errorf("%s: %+v", n.Name(), events)
			} else if n == lead && !strings.Contains(events[lost].Cause, "its process has died") {
				t.Errorf("the leader does not know the cause: %+v", events[lost])
			}
		}
		c.Await("gossip to notice the crash", func() bool { return find(next.Timeline(crash), holder.Name()+" does not answer any more") >= 0 })

		again := c.Restart(holder.Name())
		sim.AwaitReady(t, c)
		if i := find(again.Timeline(time.Time{}), moved); i >= 0 {
			t.Errorf("after its restart %s presents an old event as a new one", again.Name())
		}
		if i := find(again.Timeline(time.Time{}), "it has started"); i != 0 {
			t.Errorf("its start is event %d", i)
		}
	})
}

// find returns the index of the first event whose text begins like this, -1 if there is none.
func find(events []kith.TimelineEvent, text string) int {
	return slices.IndexFunc(events, func(e kith.TimelineEvent) bool { return strings.HasPrefix(e.Text, text) })
}

// Elections have a cause, too.
func TestTimelineOfElections(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		for _, fault := range []struct {
			cause string
			do    func(leader string)
		}{
			{"has handed leadership over", func(string) {
				if err := c.Nodes()[0].TransferLeader(sim.WithTimeout(t, 5*time.Second), ""); err != nil {
					t.Fatal(err)
				}
			}},
			{"has crashed", c.Kill},
		} {
			former, began := sim.AwaitLeader(t, c).Name(), time.Now()
			time.Sleep(time.Second)
			fault.do(former)
			var causes []string // as the nodes see it
			c.Await("an election because "+former+" "+fault.cause, func() bool {
				causes = nil
				for _, n := range c.Nodes() {
					for _, e := range n.Timeline(began) {
						if strings.HasSuffix(e.Text, "leads the cluster") {
							causes = append(causes, e.Cause)
						}
					}
				}
				return len(causes) >= len(c.Nodes()) && slices.ContainsFunc(causes, func(c string) bool { return strings.HasPrefix(c, former+" "+fault.cause) })
			})
			if slices.Contains(causes, former+" did not reach a majority of the voters") {
				t.Errorf("the causes are %q", causes)
			}
		}
	})
}

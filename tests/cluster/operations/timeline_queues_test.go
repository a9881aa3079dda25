package operations_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/tests/sim"
)

// The timeline names the member that leads a group which was empty, and has one event for all that
// a session has lost.
func TestTimelineOfQueues(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		holder := sim.NodeByRole(t, c, "follower")
		next := sim.OtherNodes(c, holder)[0]
		texts := func(since time.Time) (all []string) {
			for _, e := range next.Timeline(since) {
				if e.Kind == kith.TimelineGroup || e.Kind == kith.TimelineLock {
					all = append(all, e.Text+", because "+e.Cause)
				}
			}
			return all
		}

		for _, n := range []*kith.Node{holder, next} {
			if _, err := n.Group("db").Join(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		for i := range 30 {
			if _, err := holder.Lock(fmt.Sprintf("job/%02d", i)).Acquire(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second)
		if got, want := texts(time.Time{}), "group db: "+holder.Name()+" leads, because it is the first member"; !slices.Equal(got, []string{want}) {
			t.Errorf("after the joins: %q, want %q", got, want)
		}

		crash := time.Now()
		c.Kill(holder.Name())
		c.Await("the losses to be in the timeline", func() bool { return len(texts(crash)) > 0 })
		time.Sleep(time.Second)

		got := texts(crash)
		if len(got) != 1 {
			t.Fatalf("after the crash: %q, want one event", got)
		}
		for _, want := range []string{
			holder.Name() + " has lost 1 group and 30 locks (group db: " + next.Name() + " leads instead of " + holder.Name() + "; ",
			"lock job/00: " + holder.Name() + " no longer holds it",
			"; and 21 more), because the session of " + holder.Name() + " was lost",
		} {
			if !strings.Contains(got[0], want) {
				t.Errorf("%q lacks %q", got[0], want)
			}
		}
	})
}

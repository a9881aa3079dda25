package discovery_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

// TestMembershipWithoutMajority checks the table of docs/reference/switching.md.
func TestMembershipWithoutMajority(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		observer := c.AddObserver("observer")
		sim.AwaitReady(t, c)
		sim.MustSet(t, observer, "key", "value")
		session := sim.SessionContext(t, observer)

		c.Kill("bravo")
		c.Kill("charlie")
		c.AwaitSeen("bravo", membership.StatusFailed)
		time.Sleep(2 * kith.DefaultSessionTTL)

		c.Kill("alpha")
		alpha := c.Restart("alpha")
		mustSetTags(t, observer, tagSet{"role": "cache"})
		awaitTags(c, "observer", tagSet{"role": "cache"})

		echo := func(_ context.Context, m transport.Message) (transport.Message, error) { return m, nil }
		if err := observer.Handle("greet", echo); err != nil {
			t.Fatal(err)
		}
		c.Await("a request to succeed", func() bool {
			_, err := alpha.Request(sim.WithTimeout(t, time.Second), "observer", "greet", nil)
			return err == nil
		})

		if got := sim.LocalKeys(t, observer, "key"); got["key"] != "value" {
			t.Errorf("the local keys are %v", got)
		}
		if _, err := observer.KV().Get(sim.WithTimeout(t, time.Second), "key"); !errors.Is(err, kith.ErrNoQuorum) {
			t.Errorf("a read: %v", err)
		}
		if session.Err() == nil {
			t.Error("the session has not ended")
		}

		for _, m := range []*sim.Newcomer{sim.NewNewcomer(t, c, 1), sim.NewNewcomer(t, c, 2).AsObserver()} {
			_, err := m.TryStart(sim.WithTimeout(t, 15*time.Second), t)
			if err == nil || m.Config.Observer && !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("the start of %s returns %v", m.HostName, err)
			}
		}
	})
}

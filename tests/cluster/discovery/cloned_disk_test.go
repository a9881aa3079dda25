package discovery_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/tests/sim"
)

// Of two machines with one name and one state, the one that starts later ends. It reports that the
// state was copied, and what to do.
func TestClonedDisk(t *testing.T) {
	long.Test(t)
	for _, tc := range []struct {
		name       string
		cloneFirst bool
		pause      time.Duration
	}{
		{"clone starts later", false, time.Second},
		{"original starts later", true, 10 * time.Second},
		{"original starts before gossip has missed it", true, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
				first, second := sim.NewNewcomer(t, c, 1), sim.NewNewcomer(t, c, 2)
				node := first.Start(t)
				c.Network().Host(first.Addr).Kill()
				node.Close()
				c.Network().Host(first.Addr).Start()

				second.Disk, second.HostName = first.Disk.Clone(), first.HostName
				if tc.cloneFirst {
					first, second = second, first
				}
				node = first.Start(t)
				time.Sleep(tc.pause)

				later, err := second.TryStart(sim.WithTimeout(t, time.Minute), t)
				if err == nil {
					c.Await("the later node to end", func() bool { return later.Context().Err() != nil })
					err = context.Cause(later.Context())
				}
				if !errors.Is(err, kith.ErrNameTaken) {
					t.Fatalf("the later node: %v", err)
				}
				for _, word := range []string{"was copied", first.Addr.String(), "empty /state"} {
					if !strings.Contains(err.Error(), word) {
						t.Errorf("the error lacks %q: %v", word, err)
					}
				}
				sim.Must(t, node.Context().Err())
			})
		})
	}
}

// A machine is cloned with its disk, its name and its list, and the copy boots first. The list leads
// to the original, so members do not follow the calls of the copy (S23).
func TestCloneWithSameList(t *testing.T) {
	long.Test(t)
	withSites(t, func(t *testing.T, c *kithtest.Cluster) {
		s := newSite(t, c, 1, 2, 3)
		s.form(t, "production")
		time.Sleep(5 * time.Second)
		s.kill("charlie")

		original, twin := s.machines["charlie"], sim.NewNewcomer(t, c, 9)
		twin.Disk, twin.Config = original.Disk.Clone(), original.Config
		copied := sim.NoError(twin.TryStart(t.Context(), t))
		if _, err := copied.KV().Set(sim.WithTimeout(t, 20*time.Second), "by", nil); err == nil {
			t.Error("the copy writes")
		}

		c.Network().Host(original.Addr).Start()
		sim.MustSet(t, original.Start(t), "by", "the original")
	})
}

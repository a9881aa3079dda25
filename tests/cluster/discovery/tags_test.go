package discovery_test

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/tests/sim"
)

type tagSet = map[string]string

func tagsOf(viewer *kith.Node, name string) tagSet {
	m, _ := membership.View{Members: viewer.Members()}.Find(name)
	return m.Tags
}

func mustSetTags(t *testing.T, n *kith.Node, tags tagSet) {
	t.Helper()
	if err := n.SetTags(tags); err != nil {
		t.Fatal(err)
	}
}

// awaitTags waits until all running nodes see these tags of a node.
func awaitTags(c *kithtest.Cluster, name string, want tagSet) {
	c.Await(fmt.Sprintf("%s to have the tags %v", name, want), func() bool {
		return !slices.ContainsFunc(c.Nodes(), func(n *kith.Node) bool { return !maps.Equal(tagsOf(n, name), want) })
	})
}

// pullUpdates starts a watch. The result waits for its next view, and returns the changes of the kind Updated.
func pullUpdates(t *testing.T, views iter.Seq2[membership.View, error]) func() []membership.Change {
	next, stop := iter.Pull2(views)
	t.Cleanup(stop)
	next()

	return func() []membership.Change {
		view, _, _ := next()
		return slices.DeleteFunc(view.Changes, func(c membership.Change) bool { return c.Kind != membership.Updated })
	}
}

func TestSetTags(t *testing.T) {
	initial := tagSet{"role": "new", "disk": "ssd"}
	opts := kithtest.Options{Configure: func(_ string, cfg *kith.Config) { cfg.Tags = initial }}
	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		c.AddObserver("observer")
		for _, name := range []string{"bravo", "observer"} {
			c.AwaitAlive()
			ctx, node := sim.WithTimeout(t, 10*time.Minute), c.Node(name)
			plain := pullUpdates(t, c.Node("alpha").WatchMembers(ctx))
			remote, local := pullUpdates(t, c.Node("alpha").WatchTags(ctx)), pullUpdates(t, node.WatchTags(ctx))

			given, want := tagSet{"role": "cache"}, tagSet{"role": "cache"}
			mustSetTags(t, node, given)
			clear(given)
			if got := tagsOf(node, name); !maps.Equal(got, want) {
				t.Errorf("%s sees its own tags as %v", name, got)
			}
			awaitTags(c, name, want)
			for _, got := range [][]membership.Change{remote(), local()} {
				if len(got) != 1 || !maps.Equal(got[0].Previous.Tags, initial) || !maps.Equal(got[0].Member.Tags, want) {
					t.Errorf("WatchTags reports %+v", got)
				}
			}

			// Changes for two seconds cause one announcement at once, and one after each second.
			for i := range 200 {
				mustSetTags(t, node, tagSet{"load": fmt.Sprint(i)})
				time.Sleep(10 * time.Millisecond)
			}
			awaitTags(c, name, tagSet{"load": "199"})
			if got := remote(); len(got) > 3 {
				t.Errorf("%s has made %d announcements", name, len(got))
			}

			c.Partition([]string{name})
			mustSetTags(t, node, nil)
			c.Await(name+" to fail", func() bool { return c.Sees("alpha", name) != membership.StatusAlive })
			c.Heal()
			c.AwaitAlive()
			awaitTags(c, name, nil)
			if got := plain(); len(got) > 0 {
				t.Errorf("WatchMembers reports %+v", got)
			}

			c.Kill(name)
			sim.CheckError(t, "after Close", node.SetTags(want), kith.NotDone, kith.ErrClosed)
			c.Restart(name)
			awaitTags(c, name, initial)
		}
	})
}

func TestSetTagsLimits(t *testing.T) {
	opts := kithtest.Options{Configure: func(name string, cfg *kith.Config) {
		switch name {
		case "alpha":
			cfg.Tags = tagSet{"zone": "a"}
		case "bravo":
			cfg.Zone = strings.Repeat("b", 63)
		}
	}}
	ofSize := func(bytes int) tagSet { return tagSet{"k": strings.Repeat("v", bytes-len(`{"k":""}`))} }

	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		c.AwaitAlive()
		for _, tc := range []struct {
			node       string
			give, want tagSet
			err        string
		}{
			{node: "alpha", give: tagSet{"zone": "a", "k": "v"}, want: tagSet{"zone": "a", "k": "v"}},
			{node: "alpha", want: tagSet{"zone": "a"}},
			{node: "alpha", give: tagSet{"zone": "b"}, want: tagSet{"zone": "a"}, err: "restart"},
			{node: "alpha", give: ofSize(membership.MaxTags), want: tagSet{"zone": "a"}, err: "limit 400"},
			{node: "bravo", give: ofSize(membership.MaxTags), err: "limit 512"},
			{node: "charlie", give: tagSet{"zone": "c"}, err: "restart"},
			{node: "charlie", give: ofSize(membership.MaxTags + 1), err: "limit 400"},
			{node: "charlie", give: ofSize(membership.MaxTags), want: ofSize(membership.MaxTags)},
			{node: "charlie", give: tagSet{"k": "\xff"}, want: tagSet{"k": "\ufffd"}},
		} {
			err := c.Node(tc.node).SetTags(tc.give)
			if (err == nil) != (tc.err == "") || !strings.Contains(fmt.Sprint(err), tc.err) {
				t.Fatalf("%s sets %v: %v, want %q", tc.node, tc.give, err, tc.err)
			}
			awaitTags(c, tc.node, tc.want)
		}

		// The largest tags that a node accepts still fit into its announcement to leave.
		size := membership.MaxTags
		for errors.Is(c.Node("bravo").SetTags(ofSize(size)), membership.ErrTooLarge) {
			size--
		}
		c.Leave("bravo")
		c.AwaitSeen("bravo", membership.StatusLeft)
		awaitTags(c, "bravo", ofSize(size))
	})
}

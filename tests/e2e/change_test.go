//go:build unix

package e2e

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/check"
)

// TestGrowAndShrink grows a cluster from one node to three and five by its files, and shrinks it to other three by commands, while
// clients of all nodes write. No write fails that another node can serve, and none is lost.
func TestGrowAndShrink(t *testing.T) {
	c := newCluster(t, "alpha", "bravo", "charlie", "delta", "echo")
	c.editPeers("alpha", "alpha")
	first := c.Config("alpha")
	first.Standalone = true
	c.StartWith(first)
	c.Ready()
	w := c.startWriters(0, c.anyOf(c.Names...))
	written := func() {
		t.Helper()
		before := w.count()
		c.Eventually("writes", func() bool { return w.count() >= before+100 })
	}
	written()
	for _, size := range []int{3, 5} {
		c.editPeers("alpha", c.Names[:size]...)
		for _, name := range c.Names[size-2 : size] {
			c.Start(name)
		}
		c.awaitVoters(c.Names[:size]...)
		written()
	}
	stay, leave := []string{"alpha", "delta", "echo"}, []string{"bravo", "charlie"}
	for _, name := range leave {
		if _, _, err := c.Node("alpha").ask(t.Context(), request{Remove: name}, nil); err != nil {
			t.Fatal(err)
		}
	}
	c.awaitVoters(stay...)
	written()
	for _, name := range leave {
		c.Eventually(name+" to notice that it was removed", func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			r := c.Client(name).Do(ctx, check.Op{Kind: check.Get, Key: "k"})
			return errors.Is(r.Err, kith.ErrRemoved) || errors.Is(r.Err, kith.ErrNotMember)
		})
	}
	written()
	w.succeed(t)
	c.Kill(leave...)
	c.Names = stay
	c.Verify("go test -run TestGrowAndShrink ./tests/e2e", "key")
}

// editPeers gives a node a peers file of its own, with the named peers, or edits it.
func (c *cluster) editPeers(node string, names ...string) {
	c.T.Helper()
	list, err := peers.LoadFrom(c.Config("").PeersPath)
	if err != nil {
		c.T.Fatal(err)
	}
	list.Peers = slices.DeleteFunc(list.Peers, func(p *peers.Peer) bool { return !slices.Contains(names, p.Name) })
	if err := list.Dump(filepath.Join(c.Dir, node+".json")); err != nil {
		c.T.Fatal(err)
	}
}

// anyOf returns clients that start with one node each, and ask the next one if a node did not do an operation, as clients of the HTTP
// API do.
func (c *cluster) anyOf(names ...string) func(i int) check.Client {
	return func(i int) check.Client {
		i %= len(names)
		return failover{c, slices.Concat(names[i:], names[:i])}
	}
}

type failover struct {
	cluster *cluster
	names   []string
}

// Do implements check.Client.
func (f failover) Do(ctx context.Context, op check.Op) (r check.Result) {
	for _, name := range f.names {
		if r = f.cluster.Client(name).Do(ctx, op); r.Err == nil || r.Outcome != outcome.NotDone {
			break
		}
	}
	return r
}

package main

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/peers"
)

func TestPeersKeep(t *testing.T) {
	t.Parallel()
	file := writePeers(t, t.TempDir(), "alpha", "bravo", "charlie", "delta")

	cli(t, "peers", "keep", "--file", file).want(t, exitUsage)
	if r := cli(t, "peers", "keep", "alpha", "zulu", "--file", file); r.code == exitOK || !strings.Contains(r.err, "zulu") {
		t.Errorf("with an unknown name: %+v", r)
	}
	cli(t, "peers", "keep", "alpha", "charlie", "--file", file).want(t, exitOK, "- bravo", "- delta")
	cli(t, "peers", "keep", "alpha", "charlie", "--file", file).want(t, exitOK)

	if r := cli(t, "peers", "show", file).want(t, exitOK, "alpha", "charlie"); strings.Contains(r.out, "bravo") {
		t.Errorf("the list is\n%s", r.out)
	}
}

// When the command returns, the other nodes may die.
func TestPeersKeepWaitsForVotes(t *testing.T) {
	long.Test(t)
	c := kithtest.Start(t, 3, kithtest.Options{})
	alpha := c.Node("alpha")
	c.Await("bravo to lead", func() bool { return alpha.TransferLeader(t.Context(), "bravo") == nil })

	cli(t, "peers", "keep", "alpha", "--api", serveNode(t, alpha)).want(t, exitOK)
	if members := alpha.Status().Consensus.Members; len(members) != 1 {
		t.Fatalf("the members are %+v", members)
	}

	c.Kill("bravo")
	c.Kill("charlie")
	if _, err := alpha.KV().Set(t.Context(), "alone", nil); err != nil {
		t.Error(err)
	}
}

// editCounter counts the edits of a node's list that remove peers.
type editCounter struct {
	*kith.Node
	removals atomic.Int32
}

func (n *editCounter) EditPeers(ctx context.Context, edit func(*peers.Peers) error) error {
	removes := false
	err := n.Node.EditPeers(ctx, func(list *peers.Peers) error {
		before, err := len(list.Peers), edit(list)
		removes = len(list.Peers) < before
		return err
	})
	if removes {
		n.removals.Add(1)
	}
	return err
}

func TestPeersKeepIsOneEdit(t *testing.T) {
	long.Test(t)
	alpha := &editCounter{Node: kithtest.Start(t, 3, kithtest.Options{}).Node("alpha")}
	cli(t, "peers", "keep", "alpha", "--api", serveNode(t, alpha)).want(t, exitOK, "- bravo", "- charlie")
	if _, agreed, _ := alpha.PeersLists(); alpha.removals.Load() != 1 || len(agreed.Peers) != 1 {
		t.Errorf("%d edits have left %v", alpha.removals.Load(), agreed)
	}
}

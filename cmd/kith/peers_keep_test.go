package main

import (
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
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

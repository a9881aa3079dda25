package main

import (
	"strings"
	"testing"

	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/peers"
)

// An edit of the file must not cancel the removals that wait.
func TestEditKeepsLeavingPeersOut(t *testing.T) {
	t.Parallel()
	node := newFakeNode()
	node.status.PeersPath = writePeers(t, t.TempDir())
	node.status.Consensus = &kithtype.ConsensusStatus{Leader: "alpha"}
	node.status.Notices = []kithtype.Finding{{Code: "peer-leaving", Subject: "delta"}, {Code: "peer-leaving", Subject: "echo"}}
	node.status.Findings = []kithtype.Finding{{Code: "peer-removal-held", Subject: "foxtrot"}}

	var err error
	if node.agreed, err = peers.LoadFrom(writePeers(t, t.TempDir(), "alpha", "bravo", "charlie", "delta", "echo", "foxtrot")); err != nil {
		t.Fatal(err)
	}
	if err := (&peers.Peers{Peers: node.agreed.Sorted()[:3]}).Dump(node.status.PeersPath); err != nil {
		t.Fatal(err)
	}
	r := cli(t, "peers", "remove", "delta", "--file", node.status.PeersPath, "--api", serveNode(t, node)).want(t, exitOK)
	if strings.Contains(r.err, "waiting") {
		t.Errorf("the command has waited for those removals: %s", r.err)
	}

	file, err := peers.LoadFrom(node.status.PeersPath)
	if err != nil {
		t.Fatal(err)
	}
	if all := file.Sorted(); len(all) != 3 || all[2].Name != "charlie" || len(node.agreed.Peers) != 5 {
		t.Errorf("the file has %v, and the cluster %v", all, node.agreed.Peers)
	}
}

// explainedNode has the same list in its file and in the cluster.
type explainedNode struct{ *fakeNode }

func (n explainedNode) PeersLists() (own, agreed, inForce *peers.Peers) {
	return n.list, n.list, n.list
}

func TestExplainNamesLeavingPeer(t *testing.T) {
	t.Parallel()
	node := explainedNode{newFakeNode()}
	node.status.Notices = []kithtype.Finding{{Code: "peer-leaving", Subject: "bravo", Text: "most lists omit bravo"}}
	cli(t, "peers", "explain", "--api", serveNode(t, node)).want(t, exitUnhealthy, "bravo: most lists omit bravo")
}

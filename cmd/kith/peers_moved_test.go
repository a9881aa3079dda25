package main

import (
	"slices"
	"testing"

	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
)

// The cluster's list follows a move some seconds after the node is ready. An edit in that time must
// not put the former address back into the file, which is copied to all machines next.
func TestEditKeepsAddressOfMovedNode(t *testing.T) {
	t.Parallel()
	const runsAt, other, third = "127.0.0.1", "127.0.0.2", "127.0.0.3"
	add := []string{"peers", "add", "charlie", "--ip", "127.0.0.9", "--port", "6003"}

	tests := map[string]struct {
		inFile, inCluster string
		status            membership.Status
		edit              []string
		want              string
	}{
		"the node has moved":      {runsAt, other, membership.StatusAlive, add, runsAt},
		"the file is outdated":    {other, runsAt, membership.StatusAlive, add, runsAt},
		"both differ":             {third, other, membership.StatusAlive, add, other},
		"the node has left there": {runsAt, other, membership.StatusLeft, add, other},
		"the edit moves the node": {
			runsAt, third, membership.StatusAlive,
			[]string{"peers", "replace", "bravo", "--ip", other, "--port", "6002"}, other,
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			node := newFakeNode()
			node.status.PeersPath = writePeers(t, t.TempDir())
			node.status.Consensus = &kithtype.ConsensusStatus{Leader: "alpha"}
			node.members[1].Status = tt.status
			node.agreed = node.list.Clone()
			node.agreed.Peers[1].IPAddr = tt.inCluster

			file := node.list.Clone()
			file.Peers[1].IPAddr = tt.inFile
			if err := file.Dump(node.status.PeersPath); err != nil {
				t.Fatal(err)
			}

			flags := []string{"--file", node.status.PeersPath, "--api", serveNode(t, node)}
			cli(t, slices.Concat(tt.edit, flags)...).want(t, exitOK)

			file, err := peers.LoadFrom(node.status.PeersPath)
			if err != nil {
				t.Fatal(err)
			}
			if bravo, err := file.Get("bravo"); err != nil || bravo.IPAddr != tt.want {
				t.Errorf("the file has %v, error %v; want the address %s", bravo, err, tt.want)
			}
		})
	}
}

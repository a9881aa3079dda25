package main

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/peers"
)

// countingNode has a cluster that takes the list counted after it has been asked three times.
type countingNode struct {
	*fakeNode
	counted *peers.Peers
	asked   atomic.Int32
}

func (n *countingNode) EditPeers(ctx context.Context, edit func(*peers.Peers) error) error {
	if n.asked.Add(1) == 4 {
		n.agreed = n.counted
	}
	return n.fakeNode.EditPeers(ctx, edit)
}

// addBesideChange changes a node's file, and adds delta with the command. follows says whether the
// cluster is about to take that change. It returns how the file then differs from the cluster's first list.
func addBesideChange(t *testing.T, change func(*peers.Peers), follows bool) peers.Diff {
	node := &countingNode{fakeNode: newFakeNode()}
	node.status.PeersPath = writePeers(t, t.TempDir())
	node.status.Consensus = &kithtype.ConsensusStatus{Leader: "alpha"}
	node.agreed, node.counted = node.list.Clone(), node.list.Clone()

	file := node.list.Clone()
	change(file)
	if err := file.Dump(node.status.PeersPath); err != nil {
		t.Fatal(err)
	}
	if follows {
		node.counted = file
	}

	cli(t, "peers", "add", "delta", "--pid", "4", "--ip", "127.0.0.9", "--port", "6004",
		"--file", node.status.PeersPath, "--api", serveNode(t, node)).want(t, exitOK, "waiting up to 10s")

	written, err := peers.LoadFrom(node.status.PeersPath)
	if err != nil {
		t.Fatal(err)
	}
	if err := written.Remove("delta"); err != nil {
		t.Fatal(err)
	}
	return node.list.Diff(written)
}

func moveBravo(list *peers.Peers) { list.Peers[1].IPAddr = "127.0.0.2" }

// The cluster follows the files some seconds after they have changed. A command in that time must
// not undo the change in its file, which is copied to all machines next.
func TestEditKeepsChangeBeingCounted(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*peers.Peers){
		"address":   moveBravo,
		"host name": func(list *peers.Peers) { list.Peers[1].IPAddr, list.Peers[1].Domain = "", "bravo.example" },
		"removal":   func(list *peers.Peers) { list.Peers = list.Peers[:1] },
		"addition": func(list *peers.Peers) {
			list.Peers = append(list.Peers, &peers.Peer{PID: 3, Name: "charlie", IPAddr: "127.0.0.1", Port: 6003})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if addBesideChange(t, change, true).Empty() {
				t.Error("the command has undone the change")
			}
		})
	}
}

func TestEditUpdatesOutvotedFile(t *testing.T) {
	long.Test(t)
	t.Parallel()
	if diff := addBesideChange(t, moveBravo, false); !diff.Empty() {
		t.Errorf("the file is still outdated: %+v", diff)
	}
}

// outnumberedNode still names a leader, but has just lost its majority.
type outnumberedNode struct{ *fakeNode }

func (outnumberedNode) EditPeers(context.Context, func(*peers.Peers) error) error {
	return errors.New("no majority")
}

func TestForcedEditNeedsNoMajority(t *testing.T) {
	t.Parallel()
	node := outnumberedNode{newFakeNode()}
	node.status.PeersPath = writePeers(t, t.TempDir(), "alpha", "bravo")
	node.status.Consensus = &kithtype.ConsensusStatus{Leader: "alpha"}
	remove := []string{"peers", "remove", "bravo", "--file", node.status.PeersPath, "--api", serveNode(t, node)}

	cli(t, remove...).want(t, exitUnknown, "no majority", "nothing was written")
	cli(t, append(remove, "--force")...).want(t, exitUnhealthy, "wrote", "has not applied this yet")
}

// electingNode cannot read the cluster's list at the first attempt.
type electingNode struct {
	*fakeNode
	asked  atomic.Bool
	during func()
}

func (n *electingNode) EditPeers(ctx context.Context, edit func(*peers.Peers) error) error {
	if !n.asked.Swap(true) {
		n.during()
		return errors.New("no leader")
	}
	return n.fakeNode.EditPeers(ctx, edit)
}

// forceAddDuringElection moves bravo in a node's file, and adds delta with --force. It returns how the
// file then differs from the cluster's first list.
func forceAddDuringElection(t *testing.T, interrupt bool) peers.Diff {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	node := &electingNode{fakeNode: newFakeNode(), during: either(interrupt, cancel, func() {})}
	node.status.PeersPath = writePeers(t, t.TempDir())
	node.status.Consensus = &kithtype.ConsensusStatus{Leader: "alpha"}
	node.agreed = node.list.Clone()

	first, file := node.list.Clone(), node.list.Clone()
	moveBravo(file)
	if err := file.Dump(node.status.PeersPath); err != nil {
		t.Fatal(err)
	}

	args := []string{"peers", "add", "delta", "--pid", "4", "--ip", "127.0.0.9", "--port", "6004", "--force",
		"--file", node.status.PeersPath, "--api", serveNode(t, node)}
	run(ctx, args, strings.NewReader(""), t.Output(), t.Output(), func(string) string { return "" })

	written, err := peers.LoadFrom(node.status.PeersPath)
	if err != nil {
		t.Fatal(err)
	}
	return first.Diff(written)
}

func TestForcedEditKeepsUncountedChange(t *testing.T) {
	t.Parallel()
	if diff := forceAddDuringElection(t, false); len(diff.Added) != 1 || len(diff.Changed) != 1 {
		t.Errorf("want delta added and bravo moved, got %+v", diff)
	}
}

func TestInterruptedForcedEditWritesNothing(t *testing.T) {
	t.Parallel()
	if diff := forceAddDuringElection(t, true); len(diff.Added) != 0 || len(diff.Changed) != 1 {
		t.Errorf("want only bravo moved, got %+v", diff)
	}
}

func TestInterruptedEditWithoutAgentWritesNothing(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	path := writePeers(t, t.TempDir(), "alpha", "bravo")
	_, err := editFile(ctx, path, fileOptions{}, func(list *peers.Peers) error { return list.Remove("bravo") })
	if !errors.Is(err, context.Canceled) {
		t.Errorf("the edit returns %v", err)
	}
	if list, err := peers.LoadFrom(path); err != nil || len(list.Peers) != 2 {
		t.Errorf("the file has %v, %v", list, err)
	}
}

package peerlist

import (
	"log/slog"
	"testing"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/peers"
)

// A founder can be removed before it has seen a list that contains it. It must not return as a new node.
func TestRemovedMemberIsNotNew(t *testing.T) {
	cluster, accept := new(fakeCluster), func(*peers.Peers) error { return nil }
	r, err := NewReconciler(cluster, nil, "", slog.New(slog.DiscardHandler), accept, accept)
	must(t, err)
	r.Describe(listOf("a").Peers[0], Source{})
	must(t, r.Edit(listOf("a b c")))
	if report := r.Answer(Question{Revision: 1}); !report.New {
		t.Errorf("before its admission, the node reports %+v", report)
	}

	cluster.set(listOf("b c"))
	r.follow(t.Context())
	if report := r.Answer(Question{Revision: 1}); report.New {
		t.Errorf("after its removal, the node reports %+v", report)
	}
}

// uncountedCluster has removed d by a command, and has not counted since.
type uncountedCluster struct{ fakeCluster }

func (*uncountedCluster) ListPending() state.ListPending {
	return state.ListPending{Leaving: []state.Leaver{{Name: "c"}, {Name: "d"}}}
}

func TestRemovedPeerDoesNotWait(t *testing.T) {
	cluster, accept := new(uncountedCluster), func(*peers.Peers) error { return nil }
	r, err := NewReconciler(cluster, nil, "", slog.New(slog.DiscardHandler), accept, accept)
	must(t, err)
	cluster.set(listOf("a b c"))

	if leaving := r.Waiting().Leaving; len(leaving) != 1 || leaving[0].Name != "c" {
		t.Errorf("these removals wait: %v", leaving)
	}
}

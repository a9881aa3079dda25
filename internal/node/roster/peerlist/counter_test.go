package peerlist

import (
	"context"
	"log/slog"
	"slices"
	"testing"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/peers"
)

// outdatedCluster has the first list "a b c d e", and three voters whose own lists are "a b c".
type outdatedCluster struct {
	idleCluster
	state  Replicated
	silent string
}

func newOutdatedCluster(inherited bool) *outdatedCluster {
	c := new(outdatedCluster)
	c.state = Replicated{Agreed: listOf("a b c d e"), Revision: 1, Voters: c.Voters(), Inherited: inherited}
	return c
}

func (c *outdatedCluster) ListState() Replicated               { return c.state }
func (c *outdatedCluster) AgreedPeers() (*peers.Peers, uint64) { return c.state.Agreed, 1 }
func (c *outdatedCluster) MemberPeers() *peers.Peers           { return c.state.Agreed }

func (c *outdatedCluster) AnnounceOmitted(context.Context, []*peers.Peer) []string { return nil }

func (c *outdatedCluster) Ask(_ context.Context, name, _ string, _ Question) (Report, bool) {
	if name == c.silent {
		return Report{}, true
	}
	return Report{List: listOf("a b c")}, true
}

func (c *outdatedCluster) CommitCount(_ context.Context, _ Replicated, list *peers.Peers, count state.ListCount, pending state.ListPending) error {
	c.state.Agreed, c.state.Pending = list, pending
	c.state.Count = state.StoredCount{ListCount: count, Revision: c.state.Count.Revision + 1}
	return nil
}

// newLeader returns a function that makes a new leader count twice.
func newLeader(t *testing.T, c Cluster) (count func()) {
	accept := func(*peers.Peers) error { return nil }
	r, err := NewReconciler(c, nil, "", slog.New(slog.DiscardHandler), accept, accept)
	must(t, err)
	r.Describe(listOf("a").Peers[0], Source{})
	must(t, r.Edit(listOf("a b c")))

	leader := &counter{Reconciler: r}
	return func() {
		for range 2 {
			_, err := leader.round(t.Context())
			must(t, err)
		}
	}
}

func TestFirstListIsCountUnlessInherited(t *testing.T) {
	for inherited, leaving := range map[bool]int{false: 2, true: 0} {
		c := newOutdatedCluster(inherited)
		newLeader(t, c)()
		if s := c.state; len(s.Pending.Leaving) != leaving || s.Count.Counted == nil || len(s.Agreed.Peers) != 5 {
			t.Errorf("inherited %v: %+v", inherited, s)
		}
	}
}

func TestFirstCountOutlastsUpgrade(t *testing.T) {
	c := newOutdatedCluster(true)
	c.silent = "c"
	newLeader(t, c)()

	c.state.Inherited = false // the feature level rises
	count := newLeader(t, c)
	count()
	c.state.Count, c.state.Pending = state.StoredCount{}, state.ListPending{} // all keys are deleted
	count()
	if p := c.state.Pending; !slices.Equal(p.Awaited, []string{"c"}) || len(p.Leaving) > 0 {
		t.Fatalf("while c is silent: %+v", p)
	}

	c.silent = ""
	count()
	if s := c.state; !s.Pending.Equal(state.ListPending{}) || len(s.Count.Counted) != 3 || len(s.Agreed.Peers) != 5 {
		t.Errorf("when all report: %+v", s)
	}
}

// fullCluster has no room for contests.
type fullCluster struct{ *outdatedCluster }

func (c fullCluster) CommitCount(ctx context.Context, from Replicated, list *peers.Peers, count state.ListCount, pending state.ListPending) error {
	if len(from.Count.Contested)+len(count.Contested) > 0 {
		return ErrCountRefused
	}
	return c.outdatedCluster.CommitCount(ctx, from, list, count, pending)
}

func TestEditAppliesWithoutRoomForContests(t *testing.T) {
	c := fullCluster{newOutdatedCluster(false)}
	c.state.Agreed, c.silent = listOf("a b c k=v"), "c"
	newLeader(t, c)()
	if s := c.state; !Same(s.Agreed, listOf("a b c")) || s.Count.Revision != 1 {
		t.Errorf("got %+v", s)
	}
}

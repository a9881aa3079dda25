package group_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/testutil/leak"
	"github.com/kith-go/kith/internal/testutil/replicatest"
)

func TestMain(m *testing.M) { leak.Main(m) }

// testCluster is a cluster and its nodes.
type testCluster struct {
	t       testing.TB
	cluster *replicatest.Cluster
	nodes   []*node
}

type node = replicatest.Node

// newTestCluster returns a cluster of n nodes. Call close after the test.
func newTestCluster(t testing.TB, n int) *testCluster {
	w := &testCluster{t: t, cluster: replicatest.New(nil)}
	for range n {
		w.nodes = append(w.nodes, w.cluster.Join())
	}
	return w
}

func (w *testCluster) close() {
	for _, n := range w.nodes {
		n.Close()
	}
}

// withCluster runs a test in virtual time.
func withCluster(t *testing.T, nodes int, f func(t *testing.T, w *testCluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t, nodes)
		defer w.close()
		f(t, w)
	})
}

// end ends the node's session, as if it had not been renewed.
func end(n *node) { n.Cluster().End(n.SessionID()) }

// memberNames returns the names of the members in the replicated state.
func (w *testCluster) memberNames(name string) []string {
	names := []string{}
	for _, s := range w.slots(name) {
		names = append(names, s.Member)
	}
	return names
}

func (w *testCluster) slots(name string) []state.Slot {
	return w.cluster.Queue(statepb.QueueName_GROUP, name)
}

func join(t testing.TB, g *group.Group, options ...group.JoinOption) *group.Member {
	t.Helper()
	member, err := g.Join(t.Context(), options...)
	if err != nil {
		t.Fatal(err)
	}
	return member
}

func leave(t testing.TB, s *group.Member) {
	t.Helper()
	if err := s.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func names(members []group.MemberInfo) []string {
	all := []string{}
	for _, m := range members {
		all = append(all, m.Name)
	}
	return all
}

// canceled returns a context that has ended.
func canceled(t testing.TB) context.Context {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	return ctx
}

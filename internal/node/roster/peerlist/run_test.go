package peerlist

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/peers"
)

// idleCluster has three voters with the same list, of which a leads. It counts the calls that begin
// a piece of work, and must not be asked to write.
type idleCluster struct {
	Cluster
	calls atomic.Int64
}

func (c *idleCluster) AgreedPeers() (*peers.Peers, uint64) { return listOf("a b c"), 1 }
func (c *idleCluster) Voters() []string                    { return []string{"a", "b", "c"} }
func (c *idleCluster) Alive(string) bool                   { return true }
func (c *idleCluster) Contacts() map[string]string         { return nil }
func (c *idleCluster) Barrier(context.Context) error       { return nil }

func (c *idleCluster) WatchPeers() (<-chan uint64, func())      { return nil, func() {} }
func (c *idleCluster) Subscribe(string) (<-chan uint64, func()) { return nil, func() {} }

func (c *idleCluster) Leader() string {
	c.calls.Add(1)
	return "a"
}

func (c *idleCluster) ListState() Replicated {
	return Replicated{Agreed: listOf("a b c"), Revision: 1, Voters: c.Voters()}
}

func (c *idleCluster) Ask(context.Context, string, string, Question) (Report, bool) {
	c.calls.Add(1)
	return Report{List: listOf("a b c")}, true
}

func TestAgreeingListsCauseNoWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, accept := new(idleCluster), func(*peers.Peers) error { return nil }
		var running sync.WaitGroup
		t.Cleanup(running.Wait)

		for _, self := range listOf("a b").Peers {
			r, err := NewReconciler(cluster, nil, "", slog.New(slog.DiscardHandler), accept, accept)
			must(t, err)
			r.Describe(self, Source{})
			must(t, r.Edit(listOf("a b c")))
			running.Go(func() { r.Run(t.Context()) })
		}

		time.Sleep(time.Second)
		first := cluster.calls.Swap(0)
		if time.Sleep(time.Hour); first == 0 || cluster.calls.Load() > 0 {
			t.Errorf("%d calls at the start, and %d afterwards", first, cluster.calls.Load())
		}
	})
}

func (*idleCluster) AnnounceOmitted(context.Context, []*peers.Peer) []string { return nil }

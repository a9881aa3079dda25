package peerlist

import (
	"context"
	"time"

	"github.com/kith-go/kith/internal/wakeup"
)

// refreshPause limits the requests that a burst of changes causes at the server.
const refreshPause = time.Second

// Refresh asks the server at once when the agreed list changes to something else than the server has
// sent. It blocks until ctx ends, and returns at once if the source is no server.
//
// Another node may have fetched a newer list. This node must see that one too, because only a node
// that has seen an entry proposes its removal (S18), and the other node may fail.
func (s Source) Refresh(ctx context.Context, cluster Cluster) {
	if s.Syncer == nil {
		return
	}
	changed, cancel := cluster.WatchPeers()
	defer cancel()

	var seen uint64
	for {
		agreed, revision := cluster.AgreedPeers()
		if revision > 0 && revision != seen && !Same(agreed, s.Syncer.Current()) {
			_ = s.Syncer.Once(ctx) // Follow reports a failure
			wakeup.Sleep(ctx, refreshPause)
		}
		seen = revision

		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

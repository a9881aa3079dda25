package peerlist

import (
	"context"
	"time"

	"github.com/kith-go/kith/internal/retry"
)

// Refresh asks the server at once when the agreed list changes to other peers than the server has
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

	// The pause grows while asking does not help, as with a server whose answers always differ.
	pause := retry.Backoff{Min: time.Second, Max: time.Minute}

	var seen uint64
	for {
		agreed, revision := cluster.AgreedPeers()
		differs := func() bool { return !agreed.Diff(s.Syncer.Current()).Empty() }
		if revision > 0 && revision != seen && differs() {
			_ = s.Syncer.Once(ctx) // Follow reports a failure
			if !differs() {
				pause.Reset()
			}
			pause.Sleep(ctx)
		}
		seen = revision

		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

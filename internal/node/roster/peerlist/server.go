package peerlist

import (
	"context"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
)

const (
	// refetchPause is the time between two requests to a server while lists differ.
	refetchPause = 15 * time.Second
	// newcomerPause is the least time between two requests that unlisted nodes cause.
	newcomerPause = time.Second
	// unlistedPause is the time between two counts while an unlisted node keeps asking to be admitted.
	unlistedPause = 5 * time.Second
)

// NoteUnlisted records that an unlisted node asks to be admitted. begins is true if the node has
// only just started asking. That node probably has a newer list than this node. NoteUnlisted does
// not block.
func (r *Reconciler) NoteUnlisted(begins bool) {
	if begins {
		wakeup.Signal(r.fetchNow)
	} else {
		wakeup.Signal(r.fetchSoon)
	}

	// The first count may come before gossip knows the node.
	r.mu.Lock()
	defer r.mu.Unlock()
	if begins || time.Since(r.unlisted) >= unlistedPause {
		r.unlisted = time.Now()
		wakeup.Signal(r.recount)
	}
}

// fetch asks the server before its interval is over, so that all voters get a new list within seconds.
// It blocks until ctx ends.
func (r *Reconciler) fetch(ctx context.Context) {
	server := r.source.Syncer
	for {
		select {
		case <-r.fetchNow:
		case <-r.fetchSoon:
			select {
			case <-r.fetchNow:
			case <-time.After(refetchPause - time.Since(server.State().LastAttempt)):
			case <-ctx.Done():
			}
		case <-ctx.Done():
		}

		if ctx.Err() == nil && server.State().Failures == 0 { // else Syncer.Run decides when to ask
			_ = server.Once(ctx) // Source.Follow reports a failure
		}
		if !wakeup.Sleep(ctx, newcomerPause) {
			return
		}
	}
}

package kith

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/membership"
)

// Members returns the nodes that gossip knows, including this one, sorted by PID and name. The
// caller owns the slice. A node that has failed or left is still included for up to six hours, so
// check its Status. Observers are an exception: they are included only while they run. A new
// observer appears within seconds, even if hundreds start at once. Members omits a peer that this
// node has not heard of during its current run; [Node.Peers] has the nodes that should exist.
//
// A node whose crash the voters detect is shown as failed within milliseconds; see
// Config.NoCrashDetection. A silent node takes a few seconds; see [membership.Timing].
func (n *Node) Members() []membership.Member { return n.gossip.Members() }

// WatchMembers streams what gossip knows, as a series of views. The first view has the current
// members and lists no changes. Another view follows after each change. Slow readers get several
// changes in one view. If a reader is more than 1,024 changes behind, View.Skipped counts the
// changes that were dropped. The stream ends when ctx ends, or with [ErrClosed] when the node has
// ended. It does not report the changes that [Node.SetTags] makes; see [Node.WatchTags].
func (n *Node) WatchMembers(ctx context.Context) iter.Seq2[membership.View, error] {
	return translateViews(n.gossip.Watch(ctx))
}

// WatchTags is like [Node.WatchMembers], but also reports a node as [membership.Updated] when
// [Node.SetTags] has changed its tags. If tags change in quick succession, it may report only the
// latest tags.
func (n *Node) WatchTags(ctx context.Context) iter.Seq2[membership.View, error] {
	return translateViews(n.gossip.WatchTags(ctx))
}

// SetTags replaces this node's tags with a copy of tags. After a restart, the node has Config.Tags
// again. SetTags does not block, and needs no majority. [Node.Members] shows the new tags at once
// on this node, and on other nodes when gossip has reached them. The node announces its latest tags
// at most once a second. Every change is sent to all nodes, so put larger data into ephemeral keys.
//
// The tag "zone" keeps its value from Config.Tags, even if the new tags omit it; a different value
// for "zone" is an error. Tags larger than [membership.MaxTags] fail with [membership.ErrTooLarge],
// and a long Config.Zone lowers that limit slightly. The only other error is [ErrClosed]. After an
// error the tags are unchanged.
func (n *Node) SetTags(tags map[string]string) error {
	return outcome.With("set tags", "", translateClosed(n.gossip.SetTags(tags)), NotDone)
}

// EstimateRTT estimates the round-trip time between two nodes from their network coordinates. Either
// node may be this one. EstimateRTT sends nothing and does not block. Estimates are rough for about
// the first minute after a start.
//
// The error matches membership.ErrUnknownMember if gossip does not know one of the nodes. It matches
// membership.ErrNoCoordinate if a node has left or failed, or has just started.
func (n *Node) EstimateRTT(a, b string) (time.Duration, error) { return n.gossip.EstimateRTT(a, b) }

func translateViews(views iter.Seq2[membership.View, error]) iter.Seq2[membership.View, error] {
	return func(yield func(membership.View, error) bool) {
		for view, err := range views {
			if !yield(view, translateClosed(err)) {
				return
			}
		}
	}
}

func translateClosed(err error) error {
	if errors.Is(err, membership.ErrClosed) {
		return ErrClosed
	}
	return err
}

// awaitConflict ends the node if gossip finds another node that had the same name first.
func (n *Node) awaitConflict() {
	select {
	case <-n.running.Done():
	case err := <-n.gossip.Fatal():
		err = n.gossipError(n.running, err)
		n.log.Error("this node must stop", "error", err)
		go n.end(err) // n.end waits for this goroutine, and Close waits for n.end
	}
}

// alive reports whether gossip considers the named node alive.
func (n *Node) alive(name string) bool {
	m, _ := n.gossip.Member(name)
	return m.Status == membership.StatusAlive
}

// crashed passes a crash that consensus has detected on to gossip.
func (n *Node) crashed(name string, incarnation uint64) {
	n.gossip.Crashed(name, membership.Incarnation(incarnation))
}

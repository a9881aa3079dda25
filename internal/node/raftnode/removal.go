package raftnode

import (
	"context"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/draining"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/peers"
)

// A removal has two steps. First it is announced, and the node drains by itself: it hands over what
// it can, finishes the rest, and says when it is removable. Then Node.Drain revokes what is left.

const (
	// An announcement ends after announcementTTL, in case its author has died. That covers the second
	// step. The author repeats it every renewalPause.
	announcementTTL = removalDrain + removalTime + renewalPause
	renewalPause    = 5 * time.Second
	// confirmTime is how long a removal waits for a node to confirm that it drains.
	confirmTime = 3 * time.Second
	// announceTimeout limits the writes of one round.
	announceTimeout = 2 * time.Second
)

// announcements are the removals that one author has announced. It is not safe for concurrent use.
type announcements struct {
	node  *Node
	cause kithtype.DrainCause
	made  map[string]announcement
}

type announcement struct{ first, last time.Time }

// update announces the removal of exactly these nodes, and returns the names of those that are not
// removable yet. It blocks for a few seconds at most.
func (a *announcements) update(ctx context.Context, nodes []*peers.Peer) (busy []string) {
	n, before := a.node, a.made
	a.made = make(map[string]announcement)

	var writes []*statepb.Command
	for _, p := range nodes {
		made, known := before[p.Name]
		if !known && !(n.cfg.Alive(p.Name) && n.cfg.Drains(p.Name)) {
			continue
		}
		if !known {
			made.first = time.Now()
		}
		if time.Since(made.last) >= renewalPause {
			made.last = time.Now()
			writes = append(writes, state.SetMark(draining.RemovalPrefix+p.Name, []byte(a.cause), 0, announcementTTL))
		}
		a.made[p.Name] = made
	}
	for name := range before {
		if _, stays := a.made[name]; !stays {
			writes = append(writes, state.DeleteMark(draining.RemovalPrefix+name))
		}
	}

	ctx, cancel := n.cfg.Late.WithTimeout(ctx, announceTimeout, late.Commit)
	defer cancel()
	n.proposeAll(ctx, writes)

	confirmTime := n.cfg.Late.Allow(confirmTime, late.Commit)
	_ = n.View(func(m *state.Machine) { // without a state, this node removes none
		for name, made := range a.made {
			report := draining.Report(m, name)
			if m.ListsPeer(name) && !report.Removable && (report.Leaves() || time.Since(made.first) < confirmTime) {
				busy = append(busy, name)
			}
		}
	})
	return slices.DeleteFunc(busy, func(name string) bool { return !n.cfg.Alive(name) })
}

// AnnounceOmitted tells exactly these nodes that the lists remove them, and returns the names of
// those whose work needs more time. Call it again every few seconds, from one goroutine. It does not
// wait for the work.
func (n *Node) AnnounceOmitted(ctx context.Context, nodes []*peers.Peer) (busy []string) {
	n.omitted.node, n.omitted.cause = n, kithtype.DrainOmission
	return n.omitted.update(ctx, nodes)
}

// PrepareRemoval takes both steps for nodes that a command removes. It blocks until their work has
// ended or is out of time, and leaves a third of the time of ctx to the caller. It does not wait for a
// node that is silent. Call done after the removal, also if that has failed.
func (n *Node) PrepareRemoval(ctx context.Context, nodes []*peers.Peer) (done func()) {
	finishing, revoking := ctx, ctx
	if deadline, ok := ctx.Deadline(); ok {
		limit := time.Until(deadline) * 2 / 3
		var cancel context.CancelFunc
		revoking, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
		finishing, cancel = context.WithTimeout(ctx, limit-min(limit/3, removalDrain))
		defer cancel()
	}

	names := n.drainable(revoking, nodes)
	answering := slices.DeleteFunc(slices.Clone(nodes), func(p *peers.Peer) bool { return !slices.Contains(names, p.Name) })

	a := announcements{node: n, cause: kithtype.DrainRemoval}
	for len(a.update(finishing, answering)) > 0 && !draining.Hurries(ctx) && wakeup.Sleep(finishing, drainPoll) {
	}
	n.revokeWork(revoking, names)

	return func() {
		ctx, cancel := n.cfg.Late.WithTimeout(n.running, announceTimeout, late.Commit)
		defer cancel()
		a.update(ctx, nil)
		n.endMaintenance(ctx)
	}
}

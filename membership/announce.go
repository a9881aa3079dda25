package membership

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/sockerr"
	"github.com/kith-go/kith/internal/base/wakeup"
)

// Gossip takes tenths of a second to spread news, and never confirms it. So in a small cluster, a
// node also notifies each member directly when it starts and when it leaves.

const (
	// maxTold is the highest number of other members that a node notifies directly.
	maxTold = 16
	// tellAttempts allows for a member that closes during the exchange, and then refuses the next
	// connection.
	tellAttempts = 3

	// leaveTimeout limits each of the two announcements of Leave. In a large cluster, leaveSpread is
	// the time between the announcements, in which other nodes pass on the first one.
	leaveTimeout = time.Second
	leaveSpread  = 500 * time.Millisecond

	// noWait is the timeout with which memberlist only queues a broadcast. With 0 it would wait.
	noWait = time.Nanosecond
)

// introduce announces this node to the members as soon as it has joined them. Otherwise a member that
// leaves a moment later would not notify this node, and this node would see the member as failed.
func (g *Gossip) introduce() {
	select {
	case <-g.joined:
	case <-g.ctx.Done():
		return
	}
	select {
	case g.joining <- struct{}{}: // the join may still raise the counter above the counter of an earlier start
		<-g.joining
	case <-g.ctx.Done():
		return
	}

	ctx, cancel := context.WithTimeout(g.ctx, searchTimeout)
	defer cancel()
	g.tell(ctx, g.members.othersAlive())
}

// Leave announces that this node leaves, so that others see it as left, not failed, and closes the
// Gossip. With up to 16 other members, it returns as soon as each of them has confirmed the
// announcement, or is known to stop too. With more members, or a silent one, it takes a second or
// two. If ctx ends first, Leave returns the context's cause up to a second later, and some members
// may see this node as failed.
func (g *Gossip) Leave(ctx context.Context) error {
	if !g.started.Load() || g.ctx.Err() != nil {
		return ErrClosed
	}
	defer g.Close()
	g.leaving.Store(true)
	wakeup.Signal(g.seeds.changed)
	if len(g.members.othersAlive()) == 0 {
		return nil
	}
	// A join that ended after the announcement would announce this node as alive again.
	select {
	case g.joining <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-g.ctx.Done():
		return ErrClosed
	}

	// memberlist does not pass on why a node has ended. So all members must know that this node is
	// leaving, before any of them spreads the news that this node has ended.
	told, all := g.announceLeaving(ctx)
	if !all && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if !all {
		return g.leaveList(leaveTimeout)
	}
	if err := g.leaveList(noWait); err != nil {
		return err
	}

	ending, cancel := context.WithTimeout(g.ctx, leaveTimeout)
	defer cancel()
	if _, all := g.tell(ending, told); !all {
		<-ending.Done() // meanwhile gossip spreads the news
	}
	return nil
}

// announceLeaving spreads meta.Leaving. It returns the results of tell. Unless all members have
// confirmed the news, it gives gossip time to spread it.
func (g *Gossip) announceLeaving(ctx context.Context) (told []Member, all bool) {
	others := g.members.othersAlive()
	if len(others) > maxTold {
		_ = g.list.UpdateNode(leaveTimeout) // an error means that the update was repeated less often than usual
		wakeup.Sleep(ctx, leaveSpread)
		return nil, false
	}

	ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	defer context.AfterFunc(g.ctx, cancel)()

	_ = g.list.UpdateNode(noWait)
	if told, all = g.tell(ctx, others); !all {
		<-ctx.Done()
	}
	return told, all
}

// leaveList makes memberlist broadcast the end of this node, and waits for that up to the timeout.
func (g *Gossip) leaveList(timeout time.Duration) error {
	g.ending <- struct{}{}
	defer func() { <-g.ending }()
	if g.ctx.Err() != nil {
		return ErrClosed
	}

	_ = g.list.Leave(timeout) // an error means that the broadcast is not over
	return nil
}

// tell sends this node's state to the members, and to the further live members that they know. It
// returns the members that have applied the state, and reports whether all running members have done
// so. It gives up if there are more than maxTold members, or when ctx ends.
func (g *Gossip) tell(ctx context.Context, members []Member) (told []Member, all bool) {
	if len(members) > maxTold {
		return nil, false
	}
	own, err := g.stateOf(ctx, g.self.Name)
	if err != nil {
		return nil, false
	}

	members, all = slices.Clone(members), true
	for done := 0; done < len(members); {
		if len(members) > maxTold {
			return told, false
		}

		round := members[done:]
		done = len(members)
		known, errs := make([][]nodeState, len(round)), make([]error, len(round))
		var wg sync.WaitGroup
		for i, m := range round {
			wg.Go(func() { known[i], errs[i] = g.tellMember(ctx, m, own) })
		}
		wg.Wait()

		for i, m := range round {
			if errs[i] == nil {
				told, members = append(told, m), g.withAlive(members, known[i])
			} else if !hasStopped(errs[i]) {
				g.log.Debug("cannot tell a member about this node", "member", m.Name, "error", errs[i])
				all = false
			}
		}
	}
	return told, all
}

// tellMember sends this node's state to a member, and returns the nodes that the member knows.
func (g *Gossip) tellMember(ctx context.Context, m Member, own nodeState) (known []nodeState, err error) {
	for range tellAttempts {
		conn, dialErr := g.transport.Dial(ctx, m.Name, m.Addr.String())
		if err = dialErr; err == nil {
			known, err = g.exchange(ctx, conn, own)
		}
		if err == nil || hasStopped(err) || ctx.Err() != nil {
			break
		}
	}
	return known, err
}

// hasStopped reports whether the error of a dial shows that the member needs no news any more.
func hasStopped(err error) bool { return errors.Is(err, ErrLeaving) || sockerr.Refused(err) }

// withAlive appends the live nodes to members. It skips this node, and nodes whose names are already
// in members.
func (g *Gossip) withAlive(members []Member, nodes []nodeState) []Member {
	for _, node := range nodes {
		has := slices.ContainsFunc(members, func(m Member) bool { return m.Name == node.Name })
		if m := node.member(); !has && m.Name != g.self.Name && m.Status == StatusAlive {
			members = append(members, m)
		}
	}
	return members
}

package kith

import (
	"context"
	"errors"
	"time"
)

// Close ends the node at once. Other nodes see it as failed: use [Node.Leave] for an orderly end.
// Close waits for everything that the node has started, including message handlers, so handlers
// must not call it. It waits one second at most for the log. A second Close returns the result of
// the first.
func (n *Node) Close() error { return n.end(ErrClosed) }

// Leave finishes the work in progress, leaves the cluster and closes the node. Requests from other
// nodes fail from now on with transport.ErrUnreachable and the outcome [NotDone], so that callers
// ask another node; running handlers have Config.DrainTimeout to finish. Then the node's session
// ends, which passes its locks on, and another voter takes over leadership if this node has it. A
// learner takes over its vote; without one, five voters become three, and three stay as they are.
// At last this node's own calls finish; new ones fail with [ErrClosed]. Other nodes see this one as
// left, not failed. It stays in the peers list and can start again; see also [Node.Retire].
//
// Before all that, the node removes the instances of its services, then drains its shards and hands
// them over; see shard.Set.Run. After the handlers, it closes each [Client] that has held something.
//
// After the handlers, Leave takes one or two seconds, and up to thirteen if a learner is catching
// up or there is no quorum. If ctx ends first, the node is closed three seconds later at most, and
// Leave returns the cause of ctx. Handlers must not call it.
func (n *Node) Leave(ctx context.Context) error {
	n.services.Withdraw(ctx)
	n.shards.Drain(ctx)
	n.drainMessages(ctx)
	n.handles.Close()
	n.raft.Leave(ctx)
	return n.leaveGossip(ctx)
}

// Retire is [Node.Leave] for a node that will not return: it also removes the node from the peers
// list of the whole cluster. If that leaves two peers, they have one voter. A retired node that is
// started again fails its calls with [ErrRemoved], unless Config.Join adds it again.
//
// Retire blocks up to five seconds longer than Leave, and closes the node in any case. Beside the
// errors of Leave, it returns why the entry was not removed: the errors of [Node.EditPeers], such
// as [ErrNoQuorum], or that the node is the last peer.
func (n *Node) Retire(ctx context.Context) error {
	n.services.Withdraw(ctx)
	n.shards.Drain(ctx)
	n.drainMessages(ctx)
	n.handles.Close()
	err := n.raft.Retire(ctx)
	return errors.Join(err, n.leaveGossip(ctx))
}

// DrainTimeout returns how long [Node.Leave] waits for work in progress: Config.DrainTimeout, or
// its default.
func (n *Node) DrainTimeout() time.Duration { return n.cfg.DrainTimeout }

func (n *Node) drainMessages(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, n.DrainTimeout())
	defer cancel()
	n.messages.Drain(ctx)
}

// leaveGossip announces that this node has left, and closes it.
func (n *Node) leaveGossip(ctx context.Context) error {
	n.stop()
	n.raft.Close()
	err := n.gossip.Leave(ctx)
	return errors.Join(translateClosed(err), n.end(ErrClosed))
}

// end stops everything in the reverse order of its start.
func (n *Node) end(cause error) error {
	n.closeOnce.Do(func() {
		n.stop()

		var errs []error
		if n.messages != nil {
			errs = append(errs, n.messages.Close())
		}
		if n.broadcasts != nil {
			n.broadcasts.Close()
		}
		if n.raft != nil {
			n.raft.Close()
		}
		n.wg.Wait()

		if n.gossip != nil {
			n.gossip.Close()
		}
		if n.link != nil {
			// After all others: a closed port tells the peers that this process is dead (S12).
			errs = append(errs, n.link.Close())
		}
		if n.dirLock != nil {
			errs = append(errs, n.dirLock.Close())
		}

		n.list.Close(ErrClosed)
		n.cancel(cause)
		if n.queues != nil {
			n.queues.Close()
		}
		n.logs.Close()
		n.closeErr = errors.Join(errs...)
	})
	return n.closeErr
}

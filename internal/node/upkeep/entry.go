package upkeep

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/late"
	"github.com/kith-go/kith/internal/node/endpoint"
	"github.com/kith-go/kith/internal/node/listing"
	"github.com/kith-go/kith/internal/retry"
	"github.com/kith-go/kith/internal/wakeup"
)

const (
	// chooseTimeout limits ChooseAddress.
	chooseTimeout = 3 * time.Second
	// callWait is how long a node waits for the call of a member, which makes a poll unnecessary.
	callWait = 3 * time.Second
)

// ChooseAddress makes a node whose entry has changed start at an address that members reach. It must be
// called before gossip starts. It returns at once for other nodes, and otherwise blocks for three
// seconds at most, unless nodes are late.
func (n Node) ChooseAddress(ctx context.Context) {
	former, ok := n.Endpoint.FormerIP()
	if !ok {
		return
	}

	// A member that greets this node meanwhile dials the address in its answer.
	n.Link.Advertise(former)

	ctx, cancel := late.From(ctx).WithTimeout(ctx, chooseTimeout, 2*late.Question)
	defer cancel()
	next, _ := n.checkEntry(ctx, n.Endpoint.Advertise, true)
	n.Link.Advertise(next)
}

// followEntry checks each IP address that the list gives this node, and advertises the result, until
// ctx ends.
func (n Node) followEntry(ctx context.Context) {
	var watching sync.WaitGroup
	defer watching.Wait()

	edited := make(chan struct{}, 1)
	listed := n.Endpoint.ListedIP(n.List.Get())
	watching.Go(func() {
		for change := range n.List.Watch(ctx) {
			if now := n.Endpoint.ListedIP(change.Current); now != listed {
				listed = now
				wakeup.Signal(edited)
			}
		}
	})

	due := time.After(0)
	if !n.Endpoint.Confirmed().IsValid() && n.Endpoint.EntryState(n.List.Get()) == endpoint.EntryAccepted {
		due = time.After(callWait)
	}

	backoff := retry.Backoff{Min: 250 * time.Millisecond, Max: 5 * time.Second}
	for {
		select {
		case <-ctx.Done():
			return
		case <-edited:
			backoff.Reset()
		case <-due:
		}

		current := n.Link.Addr().Addr()
		next, again := n.checkEntry(ctx, current, false)
		if next != current {
			n.readvertise(ctx, next, n.Gossip.Move)
		}
		wakeup.Signal(n.addressChanged) // the address may be confirmed now

		if due = nil; again {
			due = time.After(retry.Jitter(backoff.Next()))
		}
	}
}

// checkEntry calls [endpoint.Endpoint.CheckEntry], and logs a verdict that has changed.
func (n Node) checkEntry(ctx context.Context, current netip.Addr, quick bool) (next netip.Addr, again bool) {
	e, list := n.Endpoint, n.List.Get()
	listed, before := e.ListedIP(list), e.EntryState(list)

	next, again = e.CheckEntry(list, current, func(ips []netip.Addr) endpoint.Poll {
		reached, complete := n.Raft.Mover().Poll(ctx, listing.Poll{IPs: ips, Former: e.FormerContacts(), Quick: quick})
		if e.ListedIP(n.List.Get()) != listed { // the node must not move to an address that is no longer listed
			return endpoint.Poll{}
		}
		return endpoint.Poll{Reached: reached, Complete: complete}
	})

	switch now := e.EntryState(list); {
	case now == before:
	case now == endpoint.EntryUnreached:
		n.Log.Warn("members cannot reach this node at its address in the peers list", "listed", listed, "addr", next,
			"remedy", "correct its entry, or check the network")
	case before == endpoint.EntryUnreached:
		n.Log.Info("members reach this node at its address in the peers list now", "listed", listed)
	}
	return next, again
}

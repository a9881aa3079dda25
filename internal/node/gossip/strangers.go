package gossip

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/raftnode"
	"github.com/kith-go/kith/membership"
)

const (
	// meetAfter is how long to wait for gossip to announce an observer. Observers pass news on to three
	// others twice a second, so a single announcement reaches a thousand of them in about 3 s.
	meetAfter = 4 * time.Second
	// meetUntil is how long a stranger may be dialled. After that, only the regular exchanges of gossip
	// can find it. This limits the dials of a node that is cut off, or whose log has many dead
	// observers.
	meetUntil = 20 * time.Second
	// meetEvery is the average time between two dials by this node.
	meetEvery = time.Second
)

// meetStrangers completes gossip's member list when observers start faster than gossip packets can
// announce them, which is about 50 a second. A stranger is an observer that is in the replicated state,
// but that gossip has not seen. This node exchanges its whole member list with one stranger at a time.
//
// A stranger has received its member list more recently than this node, so a few exchanges bring in all
// other strangers. If all nodes do this at once, the load falls on the new observers and not on the
// voters.
func (k Keeper) meetStrangers(ctx context.Context) {
	changed, cancel := k.Raft.WatchObservers()
	defer cancel()

	var dials sync.WaitGroup
	defer dials.Wait()

	var s strangers
	for {
		s.update(time.Now(), k.Raft.Observers(), k.isKnown)
		if o, ok := s.take(time.Now()); ok {
			dials.Go(func() { k.meet(ctx, o) }) // a dead observer must not delay the next dial
		}

		if len(s.waiting) == 0 {
			select {
			case <-ctx.Done():
			case <-changed:
			}
		}
		if !wakeup.Sleep(ctx, meetEvery/2+rand.N(meetEvery)) {
			return
		}
	}
}

// isKnown reports whether gossip knows this incarnation of an observer, or a later one.
func (k Keeper) isKnown(o raftnode.Observer) bool {
	m, known := k.Gossip.Member(o.Name)
	return known && uint64(m.Incarnation) >= o.Incarnation
}

// meet makes gossip exchange member lists with an observer, if the observer still runs at its address.
// The probe names no node, so that it cannot recruit an empty node that has taken over the address.
func (k Keeper) meet(ctx context.Context, o raftnode.Observer) {
	_, id, err := k.Link.Dial(ctx, link.Call{Addr: o.Addr.String(), Purpose: link.Probe})
	if err != nil || id.Name != o.Name || id.Incarnation != o.Incarnation {
		return
	}

	select {
	case k.Strangers <- membership.Greeting{Name: o.Name, Incarnation: membership.Incarnation(o.Incarnation), Addr: o.Addr}:
	default: // gossip is busy with earlier strangers, whose member lists include this one
	}
}

// strangers chooses the observers to meet. It returns each at most once. It never returns an observer
// that gossip has known before, because that observer has failed or left. The zero value is empty.
type strangers struct {
	registered map[raftnode.Observer]bool      // at the last update
	waiting    map[raftnode.Observer]time.Time // when each stranger was first seen
}

// update records which of the registered observers are strangers.
func (s *strangers) update(now time.Time, observers []raftnode.Observer, isKnown func(raftnode.Observer) bool) {
	next := strangers{make(map[raftnode.Observer]bool, len(observers)), make(map[raftnode.Observer]time.Time)}
	for _, o := range observers {
		next.registered[o] = true

		since, waits := s.waiting[o]
		if !s.registered[o] {
			since, waits = now, true
		}
		if waits && now.Sub(since) < meetUntil && !isKnown(o) {
			next.waiting[o] = since
		}
	}
	*s = next
}

// take removes and returns a stranger that has waited for at least meetAfter. It chooses at random
// among the newest ones, which know the most members and are the least likely to be dead.
func (s *strangers) take(now time.Time) (raftnode.Observer, bool) {
	var latest []raftnode.Observer
	var at time.Time
	for o, since := range s.waiting {
		switch {
		case now.Sub(since) < meetAfter || since.Before(at):
		case since.After(at):
			latest, at = append(latest[:0], o), since
		default:
			latest = append(latest, o)
		}
	}
	if len(latest) == 0 {
		return raftnode.Observer{}, false
	}

	o := latest[rand.IntN(len(latest))]
	delete(s.waiting, o)
	return o, true
}

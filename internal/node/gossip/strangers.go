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
	// meetAfter is how long gossip has for announcing an observer. Observers pass news on to three
	// others twice a second, so a single announcement reaches a thousand of them in about 3 s.
	meetAfter = 4 * time.Second
	// meetUntil is when a stranger is left to the regular exchanges of gossip. It ends the dials of a
	// node that is cut off, or whose log has many observers that are dead.
	meetUntil = 20 * time.Second
	// meetEvery is the average time between two dials of a node.
	meetEvery = time.Second
)

// meetStrangers completes the members of gossip when more observers start than its packets can
// announce, which is about 50 a second. A stranger is an observer that the replicated state has and
// gossip has not seen. This node exchanges all members with one stranger at a time.
//
// A stranger has got its members more recently than this node, so a few exchanges bring all the
// others. If all nodes do this at once, the load falls on the new observers and not on the voters.
func (k Keeper) meetStrangers(ctx context.Context) {
	changed, cancel := k.Raft.WatchObservers()
	defer cancel()

	var dials sync.WaitGroup
	defer dials.Wait()

	var s strangers
	for {
		s.update(time.Now(), k.Raft.Observers(), k.isKnown)
		if o, ok := s.take(time.Now()); ok {
			dials.Go(func() { k.meet(ctx, o) }) // a dead one must not delay the next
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

// isKnown reports whether gossip has this start of an observer, or a later one.
func (k Keeper) isKnown(o raftnode.Observer) bool {
	m, known := k.Gossip.Member(o.Name)
	return known && uint64(m.Incarnation) >= o.Incarnation
}

// meet has gossip exchange all members with an observer, if that still runs at its address. The probe
// names no node, so that it recruits none that has got the address since.
func (k Keeper) meet(ctx context.Context, o raftnode.Observer) {
	_, id, err := k.Link.Dial(ctx, link.Call{Addr: o.Addr.String(), Purpose: link.Probe})
	if err != nil || id.Name != o.Name || id.Incarnation != o.Incarnation {
		return
	}

	select {
	case k.Strangers <- membership.Greeting{Name: o.Name, Incarnation: membership.Incarnation(o.Incarnation), Addr: o.Addr}:
	default: // gossip is busy with earlier ones, which bring this one too
	}
}

// strangers chooses the observers to meet. It returns each at most once, and none that gossip has
// known before: that one has failed or left. The zero value is empty.
type strangers struct {
	registered map[raftnode.Observer]bool      // at the last update
	waiting    map[raftnode.Observer]time.Time // since then
}

// update takes the observers of the replicated state.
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

// take removes and returns a stranger for which gossip has had enough time. It chooses at random among
// the latest ones, which know the most members and are the least likely to be dead.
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

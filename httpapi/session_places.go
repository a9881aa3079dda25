package httpapi

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/node/backend"
)

// sessionPlace is the place of a session among maxSessions. Its fields are guarded by
// sessionKeeper.mu.
type sessionPlace struct {
	address  netip.Addr // of the client that has taken the place
	leave    func()
	released bool
	requests int    // in progress
	begun    uint64 // all requests so far
}

func (k *sessionKeeper) takePlace(address netip.Addr) (*sessionPlace, error) {
	leave, err := k.places.take(address, "sessions")
	if err != nil {
		return nil, err
	}
	return &sessionPlace{address: address, leave: leave}, nil
}

// begin counts a request. The caller decrements requests after it.
func (p *sessionPlace) begin() {
	p.requests++
	p.begun++
}

func (p *sessionPlace) release() {
	p.released = true
	p.leave()
}

// idlePlace is a place that had no request in progress.
type idlePlace struct {
	place  *sessionPlace
	begun  uint64    // of place, at that time
	usedAt time.Time // of session, at that time
	client string    // as the cluster knows it
	// session is nil for the place of a renewedSession.
	session *session
}

// withRoom calls take, which may need a place. If none is free, it makes room and calls take again.
//
// A session can end through any node, or expire, so withRoom looks in the replicated state for
// places whose sessions have ended. If that frees too little, it evicts sessions that this agent
// renews and that hold nothing, least recently used first. It lets them expire instead of ending
// them, because their client may be taking a slot at that moment.
func (k *sessionKeeper) withRoom(ctx context.Context, take func() error) error {
	err := take()
	if _, full := errors.AsType[*noPlaceError](err); !full || k.node.Sys().Barrier(ctx) != nil {
		return err
	}

	ended, empty := k.findUnused()
	k.dropIdle(ended...)

	for {
		err := take()
		refusal, full := errors.AsType[*noPlaceError](err)
		if !full {
			return err
		}

		i := slices.IndexFunc(empty, func(p idlePlace) bool { return refusal.counts(p.place.address) })
		if i < 0 {
			return err
		}
		k.dropIdle(empty[i])
		empty = empty[i+1:]
	}
}

// findUnused returns the places of sessions that have ended, and the places of sessions that this
// agent keeps and that hold nothing, in the order of their last use.
func (k *sessionKeeper) findUnused() (ended, empty []idlePlace) {
	idle := k.idlePlaces()
	clients := make([]string, len(idle))
	for i, p := range idle {
		clients[i] = p.client
	}

	for i, use := range backend.New(k.node.Sys()).SessionUses(clients...) {
		switch p := idle[i]; {
		case use == backend.SessionEnded:
			ended = append(ended, p)
		case use == backend.SessionEmpty && p.session != nil && p.session.Node != "":
			empty = append(empty, p)
		}
	}

	slices.SortFunc(empty, func(a, b idlePlace) int { return a.usedAt.Compare(b.usedAt) })
	return ended, empty
}

func (k *sessionKeeper) idlePlaces() (idle []idlePlace) {
	k.mu.Lock()
	defer k.mu.Unlock()

	for client, s := range k.renewed {
		if s.requests == 0 {
			idle = append(idle, idlePlace{place: s.sessionPlace, begun: s.begun, client: client})
		}
	}
	for _, s := range k.sessions {
		if s.requests == 0 {
			idle = append(idle, idlePlace{s.sessionPlace, s.begun, s.usedAt, s.Encode(), s})
		}
	}
	return idle
}

// dropIdle frees the places that have had no request since they were found.
func (k *sessionKeeper) dropIdle(idle ...idlePlace) {
	k.mu.Lock()
	defer k.mu.Unlock()

	for _, p := range idle {
		switch {
		case k.closed || p.place.released || p.place.begun != p.begun:
		case p.session == nil:
			k.dropRenewedLocked(p.client)
		default:
			k.dropLocked(p.session, false)
		}
	}
}

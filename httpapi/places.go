package httpapi

import (
	"errors"
	"net/http"
	"net/netip"
	"slices"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/net/connlimit"
	"github.com/kith-go/kith/membership"
)

// places limits how many clients use a resource at the same time; each user takes one place. An
// address of another machine gets at most a quarter of the places. All such addresses together
// cannot take the places that are reserved for this machine, for members, and for clients of the
// unix socket.
type places struct {
	node          Node
	most          int
	local, remote *connlimit.Limiter
}

func newPlaces(node Node, most int) *places {
	p := &places{
		node:   node,
		most:   most,
		local:  connlimit.New(most, most),
		remote: connlimit.New(remoteShare(most), most),
	}
	p.local.Reserve(netip.Addr{}) // the unix socket
	return p
}

// remoteShare returns how many of the places one address of another machine may take.
func remoteShare(most int) int { return (most + 3) / 4 }

// take takes a place for a client, or fails if there is none. The caller calls release at the end,
// once.
func (p *places) take(client netip.Addr, what string) (release func(), err error) {
	limiter := p.limiterOf(client)
	err = limiter.Enter(client)
	if errors.Is(err, connlimit.ErrTotal) && p.isMember(client) {
		limiter.Reserve(client)
		err = limiter.Enter(client)
	}

	if err != nil {
		const format = "%w: too many %s (limit %d, and %d for each remote address)"
		refusal := refuse(http.StatusServiceUnavailable, format,
			kith.ErrOverloaded, what, p.most, remoteShare(p.most))
		return nil, &noPlaceError{refusal, p, client, errors.Is(err, connlimit.ErrTotal)}
	}
	return func() { limiter.Leave(client) }, nil
}

func (p *places) limiterOf(client netip.Addr) *connlimit.Limiter {
	if !client.IsValid() || client.IsLoopback() {
		return p.local
	}
	return p.remote
}

// noPlaceError is the error of [places.take].
type noPlaceError struct {
	error
	places *places
	client netip.Addr
	total  bool // the limit for all addresses together was reached
}

func (e *noPlaceError) Unwrap() error { return e.error }

// counts reports whether the places of an address count against the limit that was reached.
func (e *noPlaceError) counts(address netip.Addr) bool {
	return address == e.client ||
		e.total && address.IsValid() && e.places.limiterOf(address) == e.places.limiterOf(e.client)
}

// takeFor takes a place for the client of a request.
func (p *places) takeFor(r *http.Request, what string) (release func(), err error) {
	return p.take(connlimit.Host(r.RemoteAddr), what)
}

func (p *places) isMember(client netip.Addr) bool {
	return slices.ContainsFunc(p.node.Members(), func(m membership.Member) bool { return m.Addr.Addr().Unmap() == client })
}

// len returns the number of places in use.
func (p *places) len() int { return p.local.Len() + p.remote.Len() }

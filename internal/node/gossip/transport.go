// Package gossip connects package membership with the control port: it translates between their types.
package gossip

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/membership"
)

// Transport lets membership use the control port.
type Transport struct {
	*link.Link
	// Met is called with the identity of each node that was dialled.
	Met func(link.Identity)
}

var _ membership.Transport = Transport{}

// Dial opens a gossip connection.
func (t Transport) Dial(ctx context.Context, name, addr string) (net.Conn, error) {
	conn, id, err := t.Link.Dial(ctx, link.Call{Name: name, Addr: addr, Purpose: link.Gossip})
	if err == nil {
		t.Met(id)
	}
	return conn, translateError(err)
}

// Probe returns which node listens at an address.
func (t Transport) Probe(ctx context.Context, name, addr string) (membership.Greeting, error) {
	_, id, err := t.Link.Dial(ctx, link.Call{Name: name, Addr: addr, Purpose: link.Probe})
	return greeting(id), translateError(err)
}

func greeting(id link.Identity) membership.Greeting {
	return membership.Greeting{Name: id.Name, Incarnation: membership.Incarnation(id.Incarnation), Addr: id.Addr}
}

// translateError gives refusals about names the types of package membership.
func translateError(err error) error {
	r, ok := errors.AsType[*link.Refusal](err)
	if !ok {
		return err
	}
	switch r.Code {
	case link.CodeNameTaken:
		return &membership.NameTakenError{Name: r.Name, Holder: r.Addr, HolderIncarnation: membership.Incarnation(r.Incarnation)}
	case link.CodeNamePending:
		return fmt.Errorf("%w: %w", membership.ErrNamePending, err)
	case link.CodeLeaving:
		return membership.ErrLeaving
	}
	return err
}

// Admit returns why a connecting node is refused, nil if it is not: gossip decides who has a name. Raft members are
// known by their IDs, and peers of a bootstrap by their state directories.
func Admit(ctx context.Context, g *membership.Gossip, h link.Hello) *link.Refusal {
	if h.Purpose != link.Gossip && h.Purpose != link.Probe && h.Purpose != link.Join {
		return nil
	}
	err := g.Admit(ctx, greeting(h.Identity))
	if err == nil {
		return nil
	}
	if taken, ok := errors.AsType[*membership.NameTakenError](err); ok {
		return &link.Refusal{
			Code: link.CodeNameTaken, Text: err.Error(),
			Name: taken.Name, Addr: taken.Holder, Incarnation: uint64(taken.HolderIncarnation),
		}
	}
	if errors.Is(err, membership.ErrLeaving) {
		return &link.Refusal{Code: link.CodeLeaving, Text: err.Error()}
	}
	return &link.Refusal{Code: link.CodeNamePending, Text: err.Error(), Name: h.Name}
}

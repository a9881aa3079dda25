// Package gossip connects package membership with the control port and the other parts of a node.
package gossip

import (
	"cmp"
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
	Fence *Fence
	// Name is this node's name.
	Name string
	// Met is called with the identity of each node that was dialled.
	Met func(link.Identity)
	// Unknown delivers running nodes that gossip has missed. It may be nil.
	Unknown <-chan membership.Greeting
}

var _ membership.Transport = Transport{}

// Strangers returns the nodes with which gossip is to exchange all members. Package membership looks
// for this method.
func (t Transport) Strangers() <-chan membership.Greeting { return t.Unknown }

// Dial opens a gossip connection.
func (t Transport) Dial(ctx context.Context, name, addr string) (net.Conn, error) {
	conn, id, err := t.dial(ctx, link.Call{Name: name, Addr: addr, Purpose: link.Gossip})
	if err == nil {
		t.Met(id)
	}
	return conn, err
}

// Probe returns which node listens at an address.
func (t Transport) Probe(ctx context.Context, name, addr string) (membership.Greeting, error) {
	// Set Follow only when searching for a missing peer. Other probes ask about the address itself.
	m, _ := t.Fence.gossip.Member(name)
	missing := name != t.Name && m.Status != membership.StatusAlive && m.Status != membership.StatusLeaving

	_, id, err := t.dial(ctx, link.Call{Name: name, Addr: addr, Purpose: link.Probe, Follow: missing})
	return greeting(id), err
}

// dial is Link.Dial plus the checks of the Fence. Only nodes of this node's cluster can contest its
// name.
func (t Transport) dial(ctx context.Context, call link.Call) (net.Conn, link.Identity, error) {
	conn, other, err := t.Link.Dial(ctx, call)
	own, refuser := t.Fence.clusterID(), link.RefuserOf(err)

	if refusal, ok := errors.AsType[*link.Refusal](err); ok && refuser.ClusterID != own {
		if refuser.Name == call.Name { // an unexpected refuser says nothing about the listed peer with the same name
			t.Met(refuser)
		}
		if refusal.Code == link.CodeNameTaken && !contests(refuser, own, call.Name == t.Name) {
			return nil, other, err
		}
	}
	if err != nil {
		return nil, other, translateError(err)
	}

	if err = t.Fence.check(other, true); err == nil && call.Name == t.Name && other.ClusterID != own {
		err = errors.New("it has this node's name, but not its cluster")
	}
	if err == nil {
		return conn, other, nil
	}

	t.Met(other)
	if conn != nil {
		conn.Close()
	}
	return nil, link.Identity{}, &link.PeerError{Name: call.Name, Addr: call.Addr, Err: err}
}

// contests reports whether other, whose cluster ID differs from this node's (own), may refuse this
// node's name. rival means that other has the same name as this node.
func contests(other link.Identity, own string, rival bool) bool {
	if rival {
		return other.ClusterID == "" // it is returning as a new member, or its fence would have refused
	}
	return own == "" // this node has no cluster yet, and its list points to other
}

func greeting(id link.Identity) membership.Greeting {
	return membership.Greeting{Name: id.Name, Incarnation: membership.Incarnation(id.Incarnation), Addr: id.Addr}
}

// translateError converts refusals about names to the errors of package membership.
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

// Admit returns why a connecting node is refused, or nil to admit it. Gossip decides which node holds a
// name.
//
// A copy of a state directory has the Raft ID of its original, so a member is refused while the holder
// of its name answers at another address (S3). During a bootstrap, peers are identified by their state
// directories instead.
func (f *Fence) Admit(ctx context.Context, h link.Hello) *link.Refusal {
	if h.Purpose != link.Gossip && h.Purpose != link.Probe && h.Purpose != link.Join {
		if h.Purpose == link.Bootstrap || h.Purpose == link.Observe || h.ClusterID != f.clusterID() {
			return nil
		}
		return nameTaken(f.gossip.Admit(ctx, greeting(h.Identity)))
	}

	if err := cmp.Or(f.check(h.Identity, false), f.checkUnlisted(h)); err != nil {
		if h.Purpose == link.Probe && h.To == "" {
			return nil // it only asks which node runs here
		}
		return &link.Refusal{Code: link.CodeOtherCluster, Text: err.Error()}
	}

	err := f.gossip.Admit(ctx, greeting(h.Identity))
	if err == nil {
		return nil
	}
	if refusal := nameTaken(err); refusal != nil {
		return refusal
	}
	if errors.Is(err, membership.ErrLeaving) {
		return &link.Refusal{Code: link.CodeLeaving, Text: err.Error()}
	}
	return &link.Refusal{Code: link.CodeNamePending, Text: err.Error(), Name: h.Name}
}

// nameTaken returns the refusal for a *membership.NameTakenError, and otherwise nil.
func nameTaken(err error) *link.Refusal {
	taken, ok := errors.AsType[*membership.NameTakenError](err)
	if !ok {
		return nil
	}
	return &link.Refusal{
		Code: link.CodeNameTaken, Text: err.Error(),
		Name: taken.Name, Addr: taken.Holder, Incarnation: uint64(taken.HolderIncarnation),
	}
}

package membership

import (
	"errors"
	"fmt"
	"net/netip"
)

var (
	// ErrClosed means that the Gossip is closed, or was not started.
	ErrClosed = errors.New("membership: closed")
	// ErrNameTaken is matched by a *NameTakenError.
	ErrNameTaken = errors.New("membership: name taken")
	// ErrNamePending means that the name belongs to a node at another address that does not answer
	// and is not yet declared failed. Once that node is declared failed, a new attempt succeeds.
	ErrNamePending = errors.New("membership: the name's former holder is not yet declared failed")
	// ErrLeaving means that the node is leaving and accepts no new members.
	ErrLeaving = errors.New("membership: the node is leaving")
	// ErrUnknownMember means that gossip knows no node of that name.
	ErrUnknownMember = errors.New("membership: unknown member")
	// ErrNoCoordinate means that this node knows no network coordinate of a member; see
	// [Gossip.EstimateRTT].
	ErrNoCoordinate = errors.New("membership: no network coordinate")
	// ErrTooLarge means that the tags exceed MaxTags.
	ErrTooLarge = errors.New("membership: too large")
)

// NameTakenError reports that two live nodes have the same name. The node that started first stays;
// the other one ends with this error.
type NameTakenError struct {
	// Name is the name that both nodes claim.
	Name string
	// Addr is this node's control address, and Holder is the other node's.
	Addr, Holder netip.AddrPort
	// HolderIncarnation contains the time when the other node started.
	HolderIncarnation Incarnation
}

// Error names both addresses.
func (e *NameTakenError) Error() string {
	return fmt.Sprintf("membership: two live nodes are called %q: this one at %s and one at %s (up since %s); give one of them another name",
		e.Name, e.Addr, e.Holder, e.HolderIncarnation.Started().Format("2006-01-02 15:04:05"))
}

// Is reports whether target is ErrNameTaken.
func (e *NameTakenError) Is(target error) bool { return target == ErrNameTaken }

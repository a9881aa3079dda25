package group

import "context"

// Seat is the former name of [Member].
//
// Deprecated: Use Member.
type Seat = Member

// LeavePatience is how long [Group.Lead] waits until it has left the group.
//
// Deprecated: Lead continues to leave in the background, so programs do not need this value.
const LeavePatience = leaveTimeout

// ErrNoSeat is the former name of [ErrNoMember].
//
// Deprecated: Use ErrNoMember.
var ErrNoSeat = ErrNoMember

// ErrBroken is the former name of [ErrRevoked].
//
// Deprecated: Use ErrRevoked.
var ErrBroken = ErrRevoked

// SeatOf is the former name of [MemberOf].
//
// Deprecated: Use MemberOf.
func SeatOf(ctx context.Context) *Member { return MemberOf(ctx) }

// Index is the former name of [Member.Position].
//
// Deprecated: Use Position.
func (m *Member) Index() int { return m.Position() }

// Break is the former name of [Group.Revoke].
//
// Deprecated: Use Revoke.
func (g *Group) Break(ctx context.Context, token uint64) error { return g.Revoke(ctx, token) }

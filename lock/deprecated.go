package lock

import "context"

// ErrBroken is the former name of [ErrRevoked].
//
// Deprecated: Use ErrRevoked.
var ErrBroken = ErrRevoked

// Break is the former name of [Lock.Revoke].
//
// Deprecated: Use Revoke.
func (l *Lock) Break(ctx context.Context, token uint64) error { return l.Revoke(ctx, token) }

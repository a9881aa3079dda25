package duty

import "context"

type setUpKey struct{}

// WithSetUp returns a child of ctx for kith.Start. Until setUp ends, the node keeps the messages from
// Send that have no handler yet.
func WithSetUp(ctx, setUp context.Context) context.Context {
	return context.WithValue(ctx, setUpKey{}, setUp)
}

// SetUpOf returns the context that was passed to WithSetUp, or nil.
func SetUpOf(ctx context.Context) context.Context {
	setUp, _ := ctx.Value(setUpKey{}).(context.Context)
	return setUp
}

// Package fair divides a scarce resource among the clients that wait for it. The context of a call
// names its client.
package fair

import "context"

type clientKey struct{}

// WithClient returns a context whose calls count against the share of a client. All calls without a
// client share the name "".
func WithClient(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, clientKey{}, name)
}

// Client returns the name that was given to WithClient, "" if there is none.
func Client(ctx context.Context) string {
	name, _ := ctx.Value(clientKey{}).(string)
	return name
}

package duty

import "context"

type waitingKey struct{}

// WithWaiting returns a child of ctx for kith.Start. While the start waits for other machines without
// a time limit, it calls waiting with the reason, again and again. waiting must not block.
func WithWaiting(ctx context.Context, waiting func(reason string)) context.Context {
	return context.WithValue(ctx, waitingKey{}, waiting)
}

// ReportWaiting calls the function that was passed to WithWaiting, if there is one.
func ReportWaiting(ctx context.Context, reason string) {
	if waiting, ok := ctx.Value(waitingKey{}).(func(string)); ok {
		waiting(reason)
	}
}

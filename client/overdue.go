package client

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/base/wakeup"
)

// replyDelay is how long a reply may take after the event that its request waits for.
const replyDelay = httpwire.StaleAfter

// errOverdue ends a request whose reply is lost.
var errOverdue = fmt.Errorf("%w: the wait is over, and its reply has not arrived", ErrStale)

// untilOverdue returns the context for a request that waits without heartbeats. A proxy may keep
// its connection open and lose the reply. So due is called at each interval, and reports whether
// the awaited event has happened; replyDelay later the context ends with errOverdue. The caller
// calls stop after the request.
func untilOverdue(ctx context.Context, interval time.Duration, due func(context.Context) bool) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	var checking sync.WaitGroup
	checking.Go(func() {
		for wakeup.Sleep(ctx, interval) {
			if due(ctx) && wakeup.Sleep(ctx, replyDelay) {
				cancel(errOverdue)
			}
		}
	})

	return ctx, func() {
		cancel(nil)
		checking.Wait()
	}
}

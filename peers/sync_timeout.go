package peers

import (
	"context"
	"fmt"
	"net/http/httptrace"
	"time"
)

const (
	// syncTimeout limits a whole request, including DNS and the transfer of the list.
	syncTimeout = 5 * time.Second

	// lookupTimeout limits a request that waits for DNS. While its first name server is down, a
	// resolver takes 5 s for each search domain, and again for the host of a redirect.
	lookupTimeout = time.Minute
)

// limit returns the context for one fetch.
type limit func(context.Context) (context.Context, context.CancelFunc)

// within limits a fetch to a time that includes name lookups.
func within(timeout time.Duration) limit {
	return func(ctx context.Context) (context.Context, context.CancelFunc) {
		return context.WithTimeoutCause(ctx, timeout, noAnswer(timeout))
	}
}

// afterLookup limits a fetch with a timer that restarts after each name lookup. The whole fetch is
// limited to lookupTimeout.
func afterLookup(timeout time.Duration) limit {
	return func(ctx context.Context) (context.Context, context.CancelFunc) {
		ctx, expire := context.WithCancelCause(ctx)
		timer := time.AfterFunc(timeout, func() { expire(noAnswer(timeout)) })
		ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
			DNSStart: func(httptrace.DNSStartInfo) { timer.Stop() },
			DNSDone:  func(httptrace.DNSDoneInfo) { timer.Reset(timeout) },
		})

		ctx, cancel := within(lookupTimeout)(ctx)
		return ctx, func() {
			timer.Stop()
			cancel()
			expire(nil)
		}
	}
}

func noAnswer(timeout time.Duration) error {
	return fmt.Errorf("no complete answer within %v", timeout)
}

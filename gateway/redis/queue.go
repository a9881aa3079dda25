package redis

import (
	"context"
	"errors"
	"fmt"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/kith-go/kith/internal/base/retry"
)

const (
	// maxBatch is how many requests a gateway takes at once. A small number leaves some for others.
	maxBatch = 16
	// blockTime is how long a command waits for a request.
	blockTime = 3 * time.Second
	// minBlockTime is the shortest wait. Redis 6.2 rounds a millisecond down to 0, which means no limit.
	minBlockTime = 2 * time.Millisecond
	// defaultLease is how long a gateway counts as alive after it has renewed its lease. A gateway
	// renews the lease four times in that period.
	defaultLease = 10 * time.Second
)

// takeRequests takes requests from Redis and starts their calls, until the context taking ends. The
// calls end with the context calling.
func (g *Gateway) takeRequests(taking, calling context.Context) {
	failures := reconnectBackoff()
	var renewed time.Time
	var wait time.Duration // for the next request
	free, batch := 0, 1
	for taking.Err() == nil {
		var err error
		if time.Since(renewed) >= g.lease/4 {
			if err = g.renew(g.lease); err == nil {
				renewed = time.Now()
			}
		}
		if free = g.reserve(taking, free); free == 0 {
			continue
		}
		var entries []string
		var next time.Duration
		if err == nil {
			entries, next, err = g.take(taking, batch, free, wait)
		}
		if taking.Err() == nil {
			g.health.report(takingPart, err)
		}
		if err != nil {
			wait = 0
			failures.Sleep(taking)
			continue // with the same batch, because perhaps only the reply was lost
		}
		failures.Reset()
		g.start(calling, batch, entries)
		wait = g.untilNext(next)
		free -= len(entries)
		batch++
	}
}

// start calls the functions of a batch. Each call releases a slot.
func (g *Gateway) start(ctx context.Context, batch int, entries []string) {
	for i, entry := range entries {
		g.running.Go(func() {
			defer func() { <-g.slots }()
			g.serve(ctx, fmt.Sprintf("%d:%d", batch, i+1), entry) // the same name as in takeScript
		})
	}
}

// untilNext returns how long to wait for a request. d is the time until the next delayed request is
// due, or negative if there is none.
func (g *Gateway) untilNext(d time.Duration) time.Duration {
	if limit := min(blockTime, g.lease/4); d < 0 || d > limit {
		return limit
	}
	return d
}

// reserve reserves more free slots, up to maxBatch in total, and returns the total. If it has no
// slot, it waits for one. It returns 0 when ctx ends or the lease must be renewed.
func (g *Gateway) reserve(ctx context.Context, reserved int) int {
	if reserved == 0 {
		select {
		case g.slots <- struct{}{}:
			reserved = 1
		case <-time.After(g.lease / 4):
			return 0
		case <-ctx.Done():
			return 0
		}
	}
	for ; reserved < maxBatch; reserved++ {
		select {
		case g.slots <- struct{}{}:
		default:
			return reserved
		}
	}
	return reserved
}

// take returns up to max entries that are due now, and the time until the next delayed entry, which
// is negative if there is none. It first waits until the queue has a request, wait has passed, or
// ctx ends.
func (g *Gateway) take(ctx context.Context, batch, max int, wait time.Duration) (entries []string, next time.Duration, err error) {
	running := context.WithoutCancel(ctx)
	keys := []string{queue, inboxStart + g.id, callsStart + g.id, delayedKey, lostKey}
	var taken *goredis.Cmd
	if wait > 0 {
		// Redis runs the script as soon as the first command ends, without another round trip. The script takes only one
		// request: if this machine has lost power or network, which Redis does not notice at once, that request fails.
		commands := g.blocking.Pipeline()
		waited := commands.Do(running, "BLMOVE", queue, inboxStart+g.id, "LEFT", "RIGHT", blockSeconds(wait))
		taken = g.scripts.take.EvalSha(running, commands, keys, batch, 1)
		_, _ = commands.Exec(running) // each command gets its error
		if ignoreNil(waited.Err()) != nil {
			// Either the connection has ended, and other connections may end too, or Redis is out
			// of memory. Without memory, Redis refuses the blocking command but still runs the
			// script.
			reconnectBackoff().Sleep(ctx)
		}
	}
	if taken == nil || taken.Err() != nil {
		if ctx.Err() != nil {
			max = 0 // returns only what the interrupted script has taken
		}
		taken = g.scripts.take.Run(running, g.client, keys, batch, max)
	}
	result, err := taken.Slice()
	if err != nil {
		return nil, 0, err
	}

	if invalid := result[1].(int64); invalid > 0 {
		g.notices.raise(topicInvalidEntries, "entries of the Redis list "+queue+" were dropped because they are not request numbers "+
			"(clients must store the request in CERBAS-REQUEST-NUMBER and push only its number, of at most 19 digits)")
	}
	for _, entry := range result[2:] {
		entries = append(entries, entry.(string))
	}
	return entries, time.Duration(result[0].(int64)) * time.Millisecond, nil
}

// blockSeconds returns the time limit of a blocking command.
func blockSeconds(d time.Duration) float64 { return max(d, minBlockTime).Seconds() }

// renew extends the lease of this gateway.
func (g *Gateway) renew(lease time.Duration) error {
	keys := []string{gatewaysKey, queue, lostKey, "CERBAS-COUNTER", "CERBAS_COUNTER"}
	err := g.scripts.renew.Run(context.Background(), g.client, keys, g.id, lease.Milliseconds(), inboxStart, callsStart).Err()
	return ignoreNil(err)
}

// await waits until there is an element in one list and moves it to the end of another list, so
// that it is always in Redis.
func (g *Gateway) await(ctx context.Context, from, to string, limit time.Duration) error {
	return ignoreNil(g.blocking.Do(ctx, "BLMOVE", from, to, "LEFT", "RIGHT", blockSeconds(limit)).Err())
}

// forwardRequests moves requests from the queue's alternative name to the main queue, until ctx
// ends.
func (g *Gateway) forwardRequests(ctx context.Context) {
	failures := reconnectBackoff()
	for ctx.Err() == nil {
		err := g.client.LMove(context.Background(), readmeQueue, queue, "LEFT", "RIGHT").Err()
		empty := errors.Is(err, goredis.Nil)
		if ctx.Err() == nil {
			g.health.report(forwardingPart, ignoreNil(err))
		}
		if empty {
			err = g.await(ctx, readmeQueue, queue, blockTime)
		}
		if err != nil {
			failures.Sleep(ctx)
			continue
		}
		failures.Reset()
	}
}

// ignoreNil removes the error that stands for a null reply.
func ignoreNil(err error) error {
	if errors.Is(err, goredis.Nil) {
		return nil
	}
	return err
}

// reconnectBackoff paces the attempts while Redis fails.
func reconnectBackoff() *retry.Backoff {
	return &retry.Backoff{Min: 50 * time.Millisecond, Max: 2 * time.Second}
}

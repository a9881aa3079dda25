// Package origin marks the calls by key that the handlers and the loads of shards make.
//
// A shard that drains waits for its running calls, and these may wait for calls to shards that
// drain, too. So each call that a handler makes gets a stamp, which the calls that it causes
// inherit. A draining shard still admits the stamps up to its horizon: the time at which it began
// to drain, or the highest stamp that it had seen by then. A call therefore waits only for shards
// with a lower horizon than the shards that wait for it. That rules out a cycle, however wrong the
// clocks are.
package origin

import (
	"context"
	"maps"
	"math"
	"strconv"
	"sync/atomic"
	"time"
)

// Header has the stamp of a request, in decimal.
const Header = "shard-origin"

// Stamp is a time in milliseconds since 1970. It is 0 for a call that no handler has made.
type Stamp int64

// Load is the stamp of a call that the function of a shard makes while it loads. The called shard
// must not wait behind the calling shard for its turn to load.
const Load Stamp = math.MinInt64

// Now returns the stamp of this moment.
func Now() Stamp { return Stamp(time.Now().UnixMilli()) }

// Parse returns the stamp in a text, 0 if it has none.
func Parse(text string) Stamp {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 && Stamp(n) != Load {
		return 0
	}
	return Stamp(n)
}

// Key is the key of the Stamp in the context of a handler.
type Key struct{}

// With returns a context whose calls have the stamp s.
func With(ctx context.Context, s Stamp) context.Context { return context.WithValue(ctx, Key{}, s) }

// Loading returns a context whose calls have the stamp Load until loaded is set.
func Loading(ctx context.Context, loaded *atomic.Bool) context.Context {
	return &loadContext{ctx, loaded}
}

type loadContext struct {
	context.Context
	loaded *atomic.Bool
}

// Value implements context.Context.
func (c *loadContext) Value(key any) any {
	if _, ok := key.(Key); ok && !c.loaded.Load() {
		return Load
	}
	return c.Context.Value(key)
}

// Of returns the stamp of the calls with this context.
func Of(ctx context.Context) Stamp {
	s, _ := ctx.Value(Key{}).(Stamp)
	return s
}

// Add returns header with the stamp of ctx, if that has one. It does not modify header.
func Add(ctx context.Context, header map[string]string) map[string]string {
	s := Of(ctx)
	if s == 0 {
		return header
	}

	stamped := map[string]string{Header: strconv.FormatInt(int64(s), 10)}
	maps.Copy(stamped, header)
	return stamped
}

// Take returns the stamp in header, and header without it. It does not modify header.
func Take(header map[string]string) (Stamp, map[string]string) {
	text, ok := header[Header]
	if !ok {
		return 0, header
	}

	rest := maps.Clone(header)
	delete(rest, Header)
	return Parse(text), rest
}

package impatient

import (
	"context"
	"time"

	"github.com/kith-go/kith/ratelimit"
)

var limitCalls = []call{
	{"Limiter.Allow", func(c *caller) error {
		l := c.limiter()
		c.beside(0, func(ctx context.Context) error { return errOf(l.Allow(ctx, "another")) })
		return c.claimNow(errOf(l.Allow(c.ctx(), c.id)), func() bool { return c.isCounted(l) })
	}},
	{"Limiter.AllowN", func(c *caller) error {
		l := c.limiter()
		return c.claimNow(errOf(l.AllowN(c.ctx(), c.id, 2)), func() bool { return c.isCounted(l) })
	}},
	{"Limiter.Reset", func(c *caller) error {
		l := c.limiter()
		must(l.Allow(c.patient, c.id))
		return c.claimNow(l.Reset(c.ctx(), c.id), func() bool { return !c.isCounted(l) })
	}},
}

const limitedCalls = 3

func (c *caller) limiter() *ratelimit.Limiter {
	return must(ratelimit.New(c.Node, "calls", ratelimit.Limit{Calls: limitedCalls, Per: time.Hour}))
}

// isCounted reports whether the client c.id has a count. Afterwards it has one.
func (c *caller) isCounted(l *ratelimit.Limiter) bool {
	return !must(l.AllowN(c.patient, c.id, limitedCalls)).Allowed
}

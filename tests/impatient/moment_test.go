package impatient

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/transport"
)

// moment says when a caller gives up.
type moment struct {
	name string
	// arrange makes a new context end at that moment. stop releases its timer.
	arrange func(*checkedContext) (stop func())
}

var never = moment{"patient", func(*checkedContext) func() { return func() {} }}

// atCheck ends the context just after the nth call of Err or Done has found it alive. With 0 it has
// ended before the call.
func atCheck(n int64) moment {
	return moment{fmt.Sprint("canceled at check ", n), func(c *checkedContext) func() {
		if c.lastCheck = n; n == 0 {
			c.cancel()
		}
		return func() {}
	}}
}

func canceledAfter(d time.Duration) moment {
	return moment{fmt.Sprint("canceled after ", d), func(c *checkedContext) func() {
		timer := time.AfterFunc(d, c.cancel)
		return func() { timer.Stop() }
	}}
}

// causes include errors of other calls. An errgroup or the context of a holder passes those on, and
// they say nothing about the call that they end.
var causes = []error{
	context.Canceled,
	&outcome.Error{Op: "other call", Outcome: outcome.NotDone, Err: lock.ErrLost},
	&outcome.Error{Op: "other call", Outcome: outcome.Done, Err: kith.ErrSessionEnded},
	&outcome.Error{Op: "other call", Outcome: outcome.NotDone, Err: kith.ErrClosed},
	&outcome.Error{Op: "other call", Outcome: outcome.NotDone, Err: &kv.ConflictError{Key: "other"}},
	&outcome.Error{Op: "other call", Outcome: outcome.NotDone, Err: transport.ErrUnreachable},
}

// withCause returns m with one of the causes.
func (m moment) withCause() moment {
	cause := causes[rand.N(len(causes))]
	return moment{fmt.Sprintf("%s by %q", m.name, cause), func(c *checkedContext) func() {
		c.cause = cause
		return m.arrange(c)
	}}
}

// deadlineAfter differs from canceledAfter in that kith passes the deadline on to other nodes.
func deadlineAfter(d time.Duration) moment {
	return moment{fmt.Sprint("with a deadline of ", d), func(c *checkedContext) (stop func()) {
		c.Context, stop = context.WithTimeout(c.Context, d)
		return stop
	}}
}

// checkedContext counts the calls of Err and Done, and can end at one of them.
type checkedContext struct {
	context.Context
	end       context.CancelCauseFunc
	cause     error // of cancel; may be nil
	checks    atomic.Int64
	lastCheck int64 // 0 for none
}

func (c *checkedContext) Err() error {
	defer c.count()
	return c.Context.Err()
}

func (c *checkedContext) Done() <-chan struct{} {
	defer c.count()
	return c.Context.Done()
}

func (c *checkedContext) cancel() { c.end(c.cause) }

func (c *checkedContext) count() {
	if c.checks.Add(1) == c.lastCheck {
		c.cancel()
	}
}

// extent is how long a call has taken, and how often it has checked its context.
type extent struct {
	took   time.Duration
	checks int64
}

// randomMoment returns a moment during a call that has this extent when it runs alone. Beside other
// calls it takes longer.
func (e extent) randomMoment() moment {
	d := rand.N(e.took<<rand.N(5) + 1)
	switch rand.N(4) {
	case 0:
		return never
	case 1:
		return canceledAfter(d).withCause()
	case 2:
		return deadlineAfter(d)
	}
	return atCheck(rand.N(e.checks + 1))
}

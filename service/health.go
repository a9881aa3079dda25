package service

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kith-go/kith/internal/api/registration"
)

// reasonInterval is the least time between two updates of a withdrawal's reason. Each update is a
// write.
const reasonInterval = time.Minute

// checker calls a health function, one call at a time. It is not safe for concurrent use.
type checker struct {
	health  func(context.Context) error
	timeout time.Duration

	returned chan struct{} // closed when the last call has returned; nil before the first
}

// check returns why the instance is not healthy, or nil. It blocks for the timeout at most.
func (c *checker) check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	late := fmt.Errorf("the health check took longer than %v", c.timeout)

	if c.returned != nil {
		select {
		case <-c.returned:
		default:
			return late
		}
	}

	returned := make(chan struct{})
	result := errors.New("the health check ended its goroutine")
	c.returned = returned
	go func() { // may outlive check, because the health function can ignore its context
		defer close(returned)
		defer func() {
			if p := recover(); p != nil {
				result = fmt.Errorf("the health check panicked: %v", p)
			}
		}()

		if err := c.health(ctx); errors.Is(err, ErrMaintenance) {
			result = ErrMaintenance
		} else if err != nil {
			result = errors.New(err.Error()) // the method Error may panic, too
		} else {
			result = nil
		}
	}()

	select {
	case <-returned:
	case <-ctx.Done():
	}
	if ctx.Err() != nil {
		return late
	}
	return result
}

// verdict decides from the results of checks whether an instance serves. The zero value is the
// verdict before the first check.
type verdict struct {
	reason   string    // why the instance is withdrawn, "" if it serves
	since    time.Time // when the instance began to serve, or withdrew
	fallback bool      // the instance has served, and has not withdrawn on purpose

	reasonSince time.Time // when reason was set
	failures    int       // failed checks in a row
}

// next returns the verdict after a check that has ended now, with the error failure, which is nil
// for a success. An instance that serves withdraws after limit failures in a row.
func (v verdict) next(now time.Time, failure error, limit int) verdict {
	serves := v.reason == "" && !v.since.IsZero()
	if failure == nil && serves {
		return verdict{since: v.since}
	}
	if failure == nil {
		return verdict{since: now}
	}

	v.failures++
	onPurpose := errors.Is(failure, ErrMaintenance)
	switch {
	case serves && !onPurpose && v.failures < limit:
		return v
	case v.reason == "":
		v.since, v.fallback = now, serves && !onPurpose
	case v.fallback && onPurpose:
		v.fallback = false
	case now.Sub(v.reasonSince) < reasonInterval:
		return v
	}

	v.reason, v.reasonSince = registration.Reason(failure.Error()), now
	return v
}

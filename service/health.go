package service

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kith-go/kith/internal/registration"
)

const (
	// maxProbation bounds how long checks must pass before an instance returns. An instance that
	// has served for as long needs no probation after its next failure.
	maxProbation = time.Minute
	// reasonInterval is the least time between two reasons of one withdrawal. Each is a write.
	reasonInterval = time.Minute
)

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
	go func() { // the program decides when it ends
		defer close(returned)
		defer func() {
			if p := recover(); p != nil {
				result = fmt.Errorf("the health check panicked: %v", p)
			}
		}()

		if err := c.health(ctx); err != nil {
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

// verdict decides from the results of checks whether an instance serves. It withdraws at once, and
// returns later each time, so that an unsteady instance causes few writes. The zero value precedes
// the first check.
type verdict struct {
	reason string    // why the instance is withdrawn, "" if it serves
	since  time.Time // when it began to serve, or withdrew

	reasonSince time.Time     // when reason was set
	passing     time.Time     // the first of the checks that have passed since the last failure
	hasFailed   bool          // it has withdrawn before, after serving
	probation   time.Duration // how long checks must pass before it returns
}

// next returns the verdict after a check that has ended now, with the error failure or nil.
func (v verdict) next(now time.Time, failure error, interval time.Duration) verdict {
	first := v.since.IsZero()
	if failure == nil {
		if v.passing.IsZero() {
			v.passing = now
		}
		if first || v.reason != "" && now.Sub(v.passing) >= v.probation {
			v.reason, v.since = "", now
		}
		return v
	}

	v.passing = time.Time{}
	switch {
	case first:
		v.since = now
	case v.reason == "" && v.hasFailed && now.Sub(v.since) < maxProbation:
		v.since, v.probation = now, min(2*max(v.probation, interval), maxProbation)
	case v.reason == "":
		v.since, v.probation, v.hasFailed = now, 0, true
	case now.Sub(v.reasonSince) < reasonInterval:
		return v
	}

	v.reason, v.reasonSince = registration.Reason(failure.Error()), now
	return v
}

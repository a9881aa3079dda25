package replica

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"reflect"
	"slices"

	"github.com/kith-go/kith"
)

// stopErrors are the errors with which work reports that it was stopped.
var stopErrors = []error{context.Canceled, kith.ErrClosed, kith.ErrSessionEnded, net.ErrClosed, http.ErrServerClosed}

// reportsStop reports whether err only says that a context, a listener, the session or the node has ended.
func reportsStop(err error) bool { return isOnly(err, stopErrors...) }

// isOnly reports whether err matches one of the targets. If err comes from errors.Join, each of its
// parts must match, so that a failure is not lost beside the end of a context.
func isOnly(err error, targets ...error) bool {
	joinType := reflect.TypeOf(errors.Join(err))
	for e := err; e != nil; e = errors.Unwrap(e) {
		if reflect.TypeOf(e) == joinType {
			parts := e.(interface{ Unwrap() []error }).Unwrap()
			return !slices.ContainsFunc(parts, func(part error) bool { return !isOnly(part, targets...) })
		}
	}
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// unlessEnded returns nil if err only reports the end of ctx, and otherwise err.
func unlessEnded(ctx context.Context, err error) error {
	if ctx.Err() != nil && isOnly(err, ctx.Err(), context.Cause(ctx)) {
		return nil
	}
	return err
}

// join is errors.Join on one line, so that the last line of a log also shows the first cause.
func join(errs ...error) (joined error) {
	for _, err := range errs {
		switch {
		case joined == nil:
			joined = err
		case err != nil:
			joined = fmt.Errorf("%w; %w", joined, err)
		}
	}
	return joined
}

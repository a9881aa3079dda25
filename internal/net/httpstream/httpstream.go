// Package httpstream holds the definitions that packages transport and forward share for the streams
// that carry forwarded HTTP requests.
package httpstream

import (
	"context"
	"errors"
)

// Subject is the subject of these streams. Package forward handles it and limits their number.
// Package transport keeps clients out, and limits their memory.
const Subject = "kith.http"

// ErrStopping means that the peer has refused the stream because it has begun to stop. Streams with
// other subjects get transport.ErrUnreachable in that case.
var ErrStopping = errors.New("it is stopping")

type endKey struct{}

type end struct {
	ended  context.Context
	report context.CancelCauseFunc
}

// WithEnd returns a context through which a stream reports that no more data will arrive, even if it
// still has unread data. Pass it to OpenStream. The handlers of Subject get such a context.
func WithEnd(ctx context.Context) context.Context {
	ended, report := context.WithCancelCause(context.Background())
	return context.WithValue(ctx, endKey{}, end{ended, report})
}

// Ended returns a context that ends when the stream reports its end; see [WithEnd]. Its cause is
// io.EOF, or the error of the stream. ctx must be from WithEnd.
func Ended(ctx context.Context) context.Context { return ctx.Value(endKey{}).(end).ended }

// Reporter returns the function with which a stream reports its end, or nil if ctx is not from
// WithEnd.
func Reporter(ctx context.Context) context.CancelCauseFunc {
	e, _ := ctx.Value(endKey{}).(end)
	return e.report
}

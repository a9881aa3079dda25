// Package httpstream has what the packages transport and forward share about the streams that carry
// forwarded HTTP requests.
package httpstream

import (
	"context"
	"errors"
)

// Subject is the subject of these streams. Package forward handles it and limits their number.
// Package transport keeps clients out, and limits their memory.
const Subject = "kith.http"

// ErrStopping is the refusal of a peer that has begun to stop. Other streams get
// transport.ErrUnreachable for that.
var ErrStopping = errors.New("it is stopping")

type endKey struct{}

type end struct {
	ended  context.Context
	report context.CancelCauseFunc
}

// WithEnd returns a context through which a stream reports that it gets no more data, even if some is
// unread. Pass it to OpenStream. The handlers of Subject get such a context.
func WithEnd(ctx context.Context) context.Context {
	ended, report := context.WithCancelCause(context.Background())
	return context.WithValue(ctx, endKey{}, end{ended, report})
}

// Ended returns a context that ends with that report. Its cause is io.EOF, or the error of the stream.
// ctx must be from WithEnd.
func Ended(ctx context.Context) context.Context { return ctx.Value(endKey{}).(end).ended }

// Reporter returns the function that makes the report, or nil if ctx is not from WithEnd.
func Reporter(ctx context.Context) context.CancelCauseFunc {
	e, _ := ctx.Value(endKey{}).(end)
	return e.report
}

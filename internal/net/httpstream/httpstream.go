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

// WithEnd returns a context for OpenStream, and another that ends as soon as that stream gets no more
// data, even if some is unread. Its cause is io.EOF, or the error of the stream.
func WithEnd(ctx context.Context) (opening, ended context.Context) {
	ended, end := context.WithCancelCause(context.Background())
	return context.WithValue(ctx, endKey{}, end), ended
}

// EndOf returns the function with which a stream reports its end, or nil if ctx is not from WithEnd.
func EndOf(ctx context.Context) context.CancelCauseFunc {
	end, _ := ctx.Value(endKey{}).(context.CancelCauseFunc)
	return end
}

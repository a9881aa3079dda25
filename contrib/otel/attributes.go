package kithotel

import (
	"context"
	"errors"
	"strings"
	"unicode/utf8"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	semconv "go.opentelemetry.io/otel/semconv/v1.45.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport"
)

const (
	shardSetKey = attribute.Key("kith.shard.set")
	shardKeyKey = attribute.Key("kith.shard.key")
	outcomeKey  = attribute.Key("kith.outcome")
	canceledKey = attribute.Key("kith.canceled")
)

const (
	// shardPrefix, followed by the name of a set, is the subject of calls to that set.
	shardPrefix = "kith/shards/"
	// systemName is rpc.system.name, and the name of spans whose method is unknown.
	systemName = "kith"
	// maxTextBytes is how much of a shard's key, or of an unknown subject, a span has.
	maxTextBytes = 256
)

// requestAttributes returns the attributes that the client span and the server span share.
func requestAttributes(request transport.Message) []attribute.KeyValue {
	attributes := []attribute.KeyValue{
		semconv.RPCSystemNameKey.String(systemName),
		semconv.RPCMethod(validText(request.Subject)),
	}

	set, hasPrefix := strings.CutPrefix(request.Subject, shardPrefix)
	key, hasKey := request.Header[transport.ShardKey]
	if hasPrefix && hasKey {
		attributes = append(attributes, shardSetKey.String(set), shardKeyKey.String(shortText(key)))
	}
	return attributes
}

// recordError marks a span as failed, unless its request was canceled: RequestAll with First cancels
// the slower requests of a call that succeeds.
func recordError(ctx context.Context, span trace.Span, err error) {
	if ctx.Err() == context.Canceled && (errors.Is(err, context.Canceled) || errors.Is(err, context.Cause(ctx))) {
		span.SetAttributes(canceledKey.Bool(true))
		return
	}

	span.SetAttributes(semconv.ErrorTypeKey.String(errorType(err)))
	if text := err.Error(); !utf8.ValidString(text) {
		err = errors.New(validText(text))
	}
	span.RecordError(err)
	span.SetStatus(codes.Error, err.Error())
}

// errorTypes are the values of error.type for errors without a code. The first match counts.
var errorTypes = []struct {
	err  error
	name string
}{
	{shard.ErrNoOwner, "no_owner"},
	{context.DeadlineExceeded, "timeout"},
	{transport.ErrNoHandler, "no_handler"},
	{transport.ErrNoPeer, "no_peer"},
	{transport.ErrUnreachable, "unreachable"},
	{transport.ErrPeerRestarted, "peer_restarted"},
	{transport.ErrOverloaded, "overloaded"},
	{transport.ErrTooLarge, "too_large"},
	{kith.ErrClosed, "closed"},
}

// errorType returns the value of error.type, which has a low cardinality.
func errorType(err error) string {
	if code := transport.CodeOf(err); code != "" {
		return code
	}
	for _, known := range errorTypes {
		if errors.Is(err, known.err) {
			return known.name
		}
	}
	return "error" // the code that the caller gets for a handler's error
}

// shortText returns the beginning of a text that the caller has chosen, as valid UTF-8.
func shortText(text string) string { return validText(text[:min(len(text), maxTextBytes)]) }

// validText returns text as valid UTF-8. One invalid string makes the OTLP export of a whole batch
// of spans fail.
func validText(text string) string { return strings.ToValidUTF8(text, "\uFFFD") }

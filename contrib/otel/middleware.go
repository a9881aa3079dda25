package kithotel

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"strings"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	semconv "go.opentelemetry.io/otel/semconv/v1.45.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/transport"
)

// reservedPrefix begins the subjects of kith's own requests. Handler middleware does not see them.
const reservedPrefix = "kith."

// middleware creates the spans of one node.
type middleware struct {
	tracer     trace.Tracer
	propagator propagation.TextMapPropagator // nil: the global one
	unanswered boundedSet                    // subjects that may name the spans of unanswered calls
}

// currentPropagator returns the propagator for one request. The global one can change.
func (m *middleware) currentPropagator() propagation.TextMapPropagator {
	own := m.propagator
	if own == nil {
		own = otel.GetTextMapPropagator()
		if len(own.Fields()) == 0 { // the program has set none
			own = propagation.Baggage{}
		}
	}
	return propagation.NewCompositeTextMapPropagator(propagation.TraceContext{}, own)
}

// caller is a [transport.CallerMiddleware].
func (m *middleware) caller(next transport.Caller) transport.Caller {
	return func(ctx context.Context, peer string, request transport.Message) (transport.Message, error) {
		if strings.HasPrefix(request.Subject, reservedPrefix) {
			return next(ctx, peer, request)
		}

		propagator := m.currentPropagator()
		if !trace.SpanContextFromContext(ctx).IsValid() {
			// The trace of a client of the HTTP API is in the header.
			ctx = propagator.Extract(ctx, propagation.MapCarrier(request.Header))
		}

		ctx, span := m.tracer.Start(ctx, validText(request.Subject),
			trace.WithSpanKind(trace.SpanKindClient),
			trace.WithAttributes(requestAttributes(request)...))
		defer span.End()

		request.Header = inject(ctx, propagator, request.Header)
		reply, err := next(ctx, peer, request)

		// A shard can have moved to another node meanwhile.
		if server := cmp.Or(reply.Peer, peer); server != "" {
			span.SetAttributes(semconv.ServerAddress(validText(server)))
		}
		if isUnknownMethod(err) || isUnanswered(err) && !m.unanswered.admit(request.Subject) {
			// Clients of the HTTP API can name any subject, and names and methods must have few values.
			span.SetName(systemName)
			span.SetAttributes(semconv.RPCMethod("_OTHER"), semconv.RPCMethodOriginal(shortText(request.Subject)))
		}
		if err != nil {
			span.SetAttributes(outcomeKey.String(kith.OutcomeOf(err).String()))
			recordError(ctx, span, err)
		}
		return reply, err
	}
}

// isUnknownMethod reports whether a request has failed because its subject is invalid, or because its
// handler or its peer does not exist.
func isUnknownMethod(err error) bool {
	return kith.OutcomeOf(err) == kith.NotDone &&
		(errors.Is(err, transport.ErrNoHandler) || errors.Is(err, transport.ErrNoPeer) || errors.Is(err, transport.ErrSubject))
}

// isUnanswered reports whether a request has failed without a sign that its handler exists.
func isUnanswered(err error) bool {
	_, fromHandler := errors.AsType[*transport.RemoteError](err)
	return err != nil && !fromHandler
}

// inject returns a copy of header with the trace context of ctx.
func inject(ctx context.Context, propagator propagation.TextMapPropagator, header transport.Header) transport.Header {
	out := make(transport.Header, len(header)+1)
	maps.Copy(out, header)
	delete(out, transport.Tracestate) // the old tracestate belongs to the replaced traceparent

	propagator.Inject(ctx, propagation.MapCarrier(out))
	return out
}

// handler is a [transport.Middleware].
func (m *middleware) handler(next transport.Handler) transport.Handler {
	return func(ctx context.Context, request transport.Message) (transport.Message, error) {
		attributes := requestAttributes(request)
		if request.Peer != "" {
			attributes = append(attributes, semconv.ClientAddress(validText(request.Peer)))
		}

		ctx = m.currentPropagator().Extract(ctx, propagation.MapCarrier(request.Header))
		ctx, span := m.tracer.Start(ctx, request.Subject,
			trace.WithSpanKind(trace.SpanKindServer),
			trace.WithAttributes(attributes...))
		defer span.End() // the SDK records the value of a panic here

		returned := false
		defer func() {
			if !returned {
				span.SetAttributes(semconv.ErrorTypeKey.String("panic"))
				span.SetStatus(codes.Error, "the handler panicked")
			}
		}()

		reply, err := next(ctx, request)
		returned = true
		if err != nil {
			recordError(ctx, span, err)
		}
		return reply, err
	}
}

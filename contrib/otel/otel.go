// Package kithotel traces the requests, functions and shard calls of a kith node with OpenTelemetry.
//
//	config := kith.Config{Name: name}
//	kithotel.Instrument(&config)
//	node, err := kith.Start(ctx, config)
//
// Each request gets a client span on the node that sends it, and a server span on the node that
// handles it. That includes functions and calls of shards. A handler's context has the server span,
// so pass it on to further calls. Send has only a server span. Keys, locks, publications and streams
// have none.
//
// Nodes without [Instrument], such as agents, pass on the W3C trace context, also from HTTP, but no
// baggage.
//
// # Attributes
//
//   - rpc.method: the subject, the function or "kith/shards/SET". It is also the name of the span.
//   - server.address, client.address: the other node.
//   - kith.shard.set, kith.shard.key: the set, and 256 bytes of the key.
//   - error.type: the code from transport.Coded, or one of error, panic, timeout, no_handler,
//     no_owner, no_peer, unreachable, peer_restarted, overloaded, too_large and closed.
//   - kith.outcome: after an error, "done", "not done" or "unknown".
//   - kith.canceled: true after a cancellation, which is not an error.
//
// If the handler or the peer does not exist, the method is "_OTHER", the span is named "kith", and
// rpc.method_original has the subject. The same applies to other calls that fail without an answer
// from a handler, after the first 256 different subjects.
package kithotel

import (
	"slices"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/propagation"
	semconv "go.opentelemetry.io/otel/semconv/v1.45.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/transport"
)

// ScopeName is the instrumentation scope of the spans.
const ScopeName = "github.com/kith-go/kith/contrib/otel"

// Option is an option of [Instrument]. Nil means no option.
type Option func(*options)

type options struct {
	provider   trace.TracerProvider
	propagator propagation.TextMapPropagator
}

// WithTracerProvider creates the spans with this provider. The default, also for nil, is the global
// one, which the program may set later.
func WithTracerProvider(provider trace.TracerProvider) Option {
	return func(o *options) { o.provider = provider }
}

// WithPropagator sends the headers of this propagator. The default, also for nil, is the global
// one, and W3C baggage while the program has set none. The W3C trace context is sent in any case,
// because nodes without tracing and kith's HTTP API pass it on.
func WithPropagator(propagator propagation.TextMapPropagator) Option {
	return func(o *options) { o.propagator = propagator }
}

// Instrument adds tracing to the configuration of a node. Call it once, after you have set
// config.Messages and before kith.Start. The spans enclose the middleware that config has already.
// Other nodes of the cluster need not be instrumented.
func Instrument(config *kith.Config, opts ...Option) {
	var o options
	for _, opt := range opts {
		if opt != nil {
			opt(&o)
		}
	}

	if o.provider == nil {
		o.provider = otel.GetTracerProvider()
	}
	m := &middleware{
		tracer:     o.provider.Tracer(ScopeName, trace.WithSchemaURL(semconv.SchemaURL)),
		propagator: o.propagator,
	}

	// Concat copies: the configurations of several nodes may share their slices.
	messages := &config.Messages
	messages.Handlers = slices.Concat([]transport.Middleware{m.handler}, messages.Handlers)
	messages.Callers = slices.Concat([]transport.CallerMiddleware{m.caller}, messages.Callers)
}

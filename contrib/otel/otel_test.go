package kithotel_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode/utf8"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/kith-go/kith"
	kithotel "github.com/kith-go/kith/contrib/otel"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport"
)

const (
	client = trace.SpanKindClient
	server = trace.SpanKindServer
)

// chain lets alpha send a request to bravo, whose handler calls a function of charlie.
func chain(c *cluster) {
	c.handle("charlie", "price", func(ctx context.Context, _ transport.Message) error {
		_, span := c.tracer.Start(ctx, "query")
		span.End()
		return nil
	})
	c.handle("bravo", "order", func(ctx context.Context, _ transport.Message) error {
		_, err := c.Node("bravo").Call(ctx, "price", nil)
		return err
	})

	ctx, span := c.tracer.Start(c.t.Context(), "checkout")
	defer span.End()
	_, err := c.Node("alpha").Request(ctx, "bravo", "order", nil)
	must(c.t, err)
}

func TestTraceCrossesNodes(t *testing.T) {
	withCluster(t, setup{}, func(t *testing.T, c *cluster) {
		chain(c)
		c.wantTree(
			"internal checkout",
			"  client order",
			"    server order",
			"      client price",
			"        server price",
			"          internal query")

		sent, handled := c.span(client, "price"), c.span(server, "price")
		wantAttributes(t, sent, "server.address=charlie")
		wantAttributes(t, handled, "client.address=bravo")
		for _, span := range []sdktrace.ReadOnlySpan{sent, handled} {
			wantAttributes(t, span, "rpc.system.name=kith", "rpc.method=price", "error.type=", "kith.shard.set=")
			if span.Status().Code != codes.Unset || span.InstrumentationScope().Name != kithotel.ScopeName {
				t.Errorf("the status is %v, and the scope %v", span.Status(), span.InstrumentationScope())
			}
		}
		if !handled.Parent().IsRemote() {
			t.Error("the parent of the server span is not remote")
		}
	})
}

func TestNodesWithoutTracing(t *testing.T) {
	for untraced, want := range map[string][]string{
		"alpha":   {"server order", "  client price", "    server price", "      internal query", "internal checkout"},
		"bravo":   {"internal checkout", "  client order", "    server price", "      internal query"},
		"charlie": {"internal query", "internal checkout", "  client order", "    server order", "      client price"},
	} {
		t.Run(untraced, func(t *testing.T) {
			withCluster(t, setup{untraced: untraced}, func(t *testing.T, c *cluster) {
				chain(c)
				c.wantTree(want...)
			})
		})
	}
}

func TestEachAttemptHasSpan(t *testing.T) {
	withCluster(t, setup{}, func(t *testing.T, c *cluster) {
		refuse := func(context.Context, transport.Message) error { return transport.ErrNoHandler }
		c.handle("alpha", "f", refuse)
		c.handle("bravo", "f", succeed)

		ctx, span := c.tracer.Start(t.Context(), "work")
		c.call(ctx, "alpha", "f")
		span.End()
		// The caller cannot tell a refusal from a missing handler.
		c.wantTree("internal work", "  client kith", "    server f", "  client f", "    server f")
	})
}

// The shard moves from bravo to charlie while the call waits.
func TestShardCallHasOneSpan(t *testing.T) {
	withCluster(t, setup{}, func(t *testing.T, c *cluster) {
		var workers sync.WaitGroup
		defer workers.Wait()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()

		owned := make(chan struct{}, 2)
		own := func(_ context.Context, s *shard.Shard) error {
			s.Handle(func(ctx context.Context, _ transport.Message) (transport.Message, error) {
				_, span := c.tracer.Start(ctx, "query")
				span.End()
				return transport.Message{}, nil
			})
			owned <- struct{}{}
			<-s.Draining()
			time.Sleep(time.Second) // refuses calls meanwhile
			return nil
		}

		first, stopFirst := context.WithCancel(ctx)
		workers.Go(func() { _ = c.Node("bravo").Shards("tenants", 1).Run(first, own) })
		<-owned
		workers.Go(func() { _ = c.Node("charlie").Shards("tenants", 1).Run(ctx, own) })
		settle()
		stopFirst()
		time.Sleep(100 * time.Millisecond)

		tenants := c.Node("alpha").Shards("tenants", 1)
		if owner, err := tenants.Owner("acme"); owner.Node != "bravo" {
			t.Fatalf("the owner is %q before the call, error %v", owner.Node, err)
		}
		_, err := tenants.Call(ctx, "acme\xff"+strings.Repeat("x", 1000), nil)
		must(t, err)

		const name = "kith/shards/tenants"
		c.wantTree("client "+name, "  server "+name, "    internal query")
		key := "kith.shard.key=acme\uFFFD" + strings.Repeat("x", 251)
		wantAttributes(t, c.span(client, name), "kith.shard.set=tenants", key, "server.address=charlie", "error.type=")
		wantAttributes(t, c.span(server, name), "kith.shard.set=tenants", key, "rpc.method="+name)
	})
}

func TestErrors(t *testing.T) {
	withCluster(t, setup{}, func(t *testing.T, c *cluster) {
		fail := func(err error) func(context.Context, transport.Message) error {
			return func(context.Context, transport.Message) error { return err }
		}
		hang := func(ctx context.Context, _ transport.Message) error {
			<-ctx.Done()
			return ctx.Err()
		}
		c.handle("bravo", "plain", fail(errors.New("bad \xff")))
		c.handle("bravo", "coded", fail(transport.Coded("sold out", errors.New("none left"))))
		c.handle("bravo", "limited", hang, transport.TimeLimit(time.Second))
		c.handle("bravo", "panics", func(context.Context, transport.Message) error { panic("on purpose") })
		c.handle("bravo", "slow", func(context.Context, transport.Message) error {
			time.Sleep(3500 * time.Millisecond)
			return nil
		})

		alpha := c.Node("alpha")
		type caller = func(context.Context, string, []byte, ...transport.CallOption) (transport.Message, error)
		toNobody := func(ctx context.Context, subject string, _ []byte, _ ...transport.CallOption) (transport.Message, error) {
			return alpha.Request(ctx, "zulu", subject, nil)
		}

		for _, tt := range []struct {
			name               string
			call               caller
			errorType, outcome string
			serverFails        bool
		}{
			{"plain", alpha.Call, "error", "done", true},
			{"coded", alpha.Call, "sold out", "done", true},
			{"limited", alpha.Call, "timeout", "done", true},
			{"panics", alpha.Call, "panic", "unknown", true},
			{"slow", alpha.Call, "timeout", "unknown", false},
			{"absent", alpha.Call, "no_handler", "not done", false},
			{"unlisted", toNobody, "no_peer", "not done", false},
			{"kith/shards/idle", alpha.Shards("idle", 4).Call, "no_owner", "not done", false},
		} {
			c.recorder.Reset()
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			if _, err := tt.call(ctx, tt.name, nil); err == nil {
				t.Errorf("%s has succeeded", tt.name)
			}
			cancel()

			name := tt.name
			if tt.errorType == "no_handler" || tt.errorType == "no_peer" {
				name = "kith"
				wantAttributes(t, c.span(client, name), "rpc.method=_OTHER", "rpc.method_original="+tt.name)
			}
			wantFailure(t, c.span(client, name), tt.errorType)
			wantAttributes(t, c.span(client, name), "kith.outcome="+tt.outcome)
			if tt.serverFails {
				wantFailure(t, c.span(server, tt.name), tt.errorType)
			}
		}
	})
}

func wantFailure(t *testing.T, span sdktrace.ReadOnlySpan, errorType string) {
	t.Helper()
	wantAttributes(t, span, "error.type="+errorType)

	status, events := span.Status(), span.Events()
	if status.Code != codes.Error || status.Description == "" || !utf8.ValidString(status.Description) {
		t.Errorf("the %v span %s has the status %q", span.SpanKind(), span.Name(), status)
	}
	if len(events) != 1 || events[0].Name != "exception" {
		t.Errorf("the %v span %s has the events %v", span.SpanKind(), span.Name(), events)
	}
}

func TestCanceledRequestIsNoError(t *testing.T) {
	withCluster(t, setup{}, func(t *testing.T, c *cluster) {
		running := make(chan struct{})
		c.handle("bravo", "f", func(context.Context, transport.Message) error {
			<-running
			return nil
		})
		c.handle("charlie", "f", func(ctx context.Context, _ transport.Message) error {
			close(running)
			<-ctx.Done()
			return ctx.Err()
		})

		ctx, span := c.tracer.Start(t.Context(), "work")
		for _, err := range c.Node("alpha").RequestAll(ctx, "f", nil, transport.To("bravo", "charlie"), transport.First(1)) {
			must(t, err)
		}
		span.End()
		c.wantTree("internal work", "  client f", "    server f", "  client f", "    server f")

		canceled := 0
		for _, span := range c.recorder.Ended() {
			if span.Status().Code != codes.Unset {
				t.Errorf("the %v span has the status %v", span.SpanKind(), span.Status())
			}
			for _, a := range span.Attributes() {
				if a.Key == "kith.canceled" {
					canceled++
				}
			}
		}
		if canceled != 2 {
			t.Errorf("%d spans are canceled, want 2", canceled)
		}
	})
}

func TestOwnTrafficHasNoSpans(t *testing.T) {
	withCluster(t, setup{}, func(t *testing.T, c *cluster) {
		ctx, span := c.tracer.Start(t.Context(), "work")
		alpha := c.Node("alpha")
		for _, subject := range []string{transport.SubjectPing, transport.SubjectInfo, transport.SubjectTimeline} {
			for _, err := range alpha.RequestAll(ctx, subject, nil) {
				must(t, err)
			}
		}
		_, err := alpha.KV().Set(ctx, "key", nil)
		must(t, err)
		span.End()

		c.Kill("bravo")
		c.Restart("bravo")
		time.Sleep(time.Minute)
		c.wantTree("internal work")
	})
}

// The HTTP API passes the traceparent of its client as a header.
func TestParentInHeader(t *testing.T) {
	const traceID, spanID = "000102030405060708090a0b0c0d0e0f", "1011121314151617"
	header := transport.Header{"traceparent": "00-" + traceID + "-" + spanID + "-01", "tracestate": "k=v", "own": "1"}
	before := maps.Clone(header)

	withCluster(t, setup{}, func(t *testing.T, c *cluster) {
		own := func(_ context.Context, m transport.Message) error {
			if m.Header["own"] != "1" {
				return errors.New("the caller's header is missing")
			}
			return nil
		}
		c.handle("bravo", "f", own)
		c.handle("bravo", "g", own)
		c.handle("bravo", "sent", own)

		c.call(t.Context(), "alpha", "f", transport.WithHeader(header))
		if parent := c.span(client, "f").Parent(); parent.SpanID().String() != spanID {
			t.Errorf("the parent is %v", parent.SpanID())
		}
		if got := c.span(server, "f").SpanContext(); got.TraceID().String() != traceID || got.TraceState().String() != "k=v" {
			t.Errorf("the trace is %v, with the state %q", got.TraceID(), got.TraceState())
		}

		// A span in the context comes first.
		ctx, span := c.tracer.Start(t.Context(), "work")
		c.call(ctx, "alpha", "g", transport.WithHeader(header))
		span.End()
		if state := c.span(server, "g").SpanContext().TraceState(); state.Len() != 0 {
			t.Errorf("the state %q is that of another trace", state)
		}

		must(t, c.Node("alpha").Send(t.Context(), "bravo", "sent", nil, transport.WithHeader(header)))
		if parent := c.span(server, "sent").Parent(); parent.SpanID().String() != spanID {
			t.Errorf("the parent of a one-way message is %v", parent.SpanID())
		}
		c.wantTree("client f", "  server f", "internal work", "  client g", "    server g", "server sent")
	})

	if !maps.Equal(header, before) {
		t.Errorf("the caller's header was changed to %v", header)
	}
}

// marker is a propagator that sends a header of its name.
type marker string

func (m marker) Inject(_ context.Context, to propagation.TextMapCarrier) { to.Set(string(m), "1") }
func (m marker) Fields() []string                                        { return []string{string(m)} }
func (m marker) Extract(ctx context.Context, _ propagation.TextMapCarrier) context.Context {
	return ctx
}

// optionalMarker is a propagator whose methods accept a nil receiver.
type optionalMarker struct{ _ int }

func (*optionalMarker) Inject(_ context.Context, to propagation.TextMapCarrier) {
	to.Set("optional", "1")
}
func (*optionalMarker) Fields() []string { return []string{"optional"} }
func (*optionalMarker) Extract(ctx context.Context, _ propagation.TextMapCarrier) context.Context {
	return ctx
}

func TestPropagators(t *testing.T) {
	for _, tt := range []struct {
		name          string
		option        propagation.TextMapPropagator
		global        propagation.TextMapPropagator // set after the nodes have started
		headers, user string
	}{
		{"default", nil, nil, "baggage traceparent", "ann"},
		{"nil receiver", (*optionalMarker)(nil), nil, "optional traceparent", ""},
		{"global", nil, marker("global"), "global traceparent", ""},
		{"option", marker("option"), marker("global"), "option traceparent", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withCluster(t, setup{options: []kithotel.Option{kithotel.WithPropagator(tt.option)}}, func(t *testing.T, c *cluster) {
				if tt.global != nil {
					otel.SetTextMapPropagator(tt.global)
					defer otel.SetTextMapPropagator(propagation.NewCompositeTextMapPropagator())
				}

				c.handle("bravo", "f", func(ctx context.Context, m transport.Message) error {
					headers := strings.Join(slices.Sorted(maps.Keys(m.Header)), " ")
					if user := baggage.FromContext(ctx).Member("user").Value(); headers != tt.headers || user != tt.user {
						t.Errorf("the headers are %q, and the user is %q", headers, user)
					}
					return nil
				})

				bag, err := baggage.Parse("user=ann")
				must(t, err)
				c.call(baggage.ContextWithBaggage(t.Context(), bag), "alpha", "f")
				c.wantTree("client f", "  server f")
			})
		})
	}
}

func TestNilOptions(t *testing.T) {
	var config kith.Config
	kithotel.Instrument(&config, nil, kithotel.WithTracerProvider(nil))
	if m := config.Messages; len(m.Handlers) != 1 || len(m.Callers) != 1 {
		t.Errorf("the middleware is %v and %v", m.Handlers, m.Callers)
	}
}

func TestUnsampledTraceHasNoSpans(t *testing.T) {
	withCluster(t, setup{}, func(t *testing.T, c *cluster) {
		c.handle("bravo", "f", succeed)
		parent := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{1}})
		c.call(trace.ContextWithSpanContext(t.Context(), parent), "alpha", "f")
		c.wantTree()
	})
}

func TestSpanEnclosesMiddleware(t *testing.T) {
	deny := func(transport.Handler) transport.Handler {
		return func(context.Context, transport.Message) (transport.Message, error) {
			return transport.Message{}, transport.Coded("denied", errors.New("no token"))
		}
	}
	shared := append(make([]transport.Middleware, 0, 4), deny)

	withCluster(t, setup{configure: func(c *kith.Config) { c.Messages.Handlers = shared }}, func(t *testing.T, c *cluster) {
		c.handle("bravo", "f", succeed)
		if _, err := c.Node("alpha").Call(t.Context(), "f", nil); err == nil {
			t.Error("the middleware has not run")
		}
		wantFailure(t, c.span(server, "f"), "denied")
	})
}

package kithotel_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/attribute"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/kith-go/kith"
	kithotel "github.com/kith-go/kith/contrib/otel"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/transport"
)

// cluster has three nodes in virtual time, and records their spans with the SDK.
type cluster struct {
	*kithtest.Cluster
	t        *testing.T
	recorder *tracetest.SpanRecorder
	tracer   trace.Tracer // of the program
}

// setup changes the nodes of a cluster.
type setup struct {
	untraced  string // a node without Instrument
	options   []kithotel.Option
	configure func(*kith.Config) // runs before Instrument
}

func withCluster(t *testing.T, s setup, test func(t *testing.T, c *cluster)) {
	recorder := tracetest.NewSpanRecorder()
	provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(recorder))

	opts := kithtest.Options{Logger: slog.New(slog.DiscardHandler)}
	opts.Configure = func(name string, config *kith.Config) {
		if s.configure != nil {
			s.configure(config)
		}
		if name != s.untraced {
			kithotel.Instrument(config, append(slices.Clip(s.options), kithotel.WithTracerProvider(provider))...)
		}
	}

	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		for _, node := range c.Nodes() {
			must(t, node.Ready(t.Context()))
		}
		test(t, &cluster{c, t, recorder, provider.Tracer("program")})
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// handle offers a function with an empty reply on a node, and waits until all nodes know it.
func (c *cluster) handle(node, subject string, fn func(context.Context, transport.Message) error, opts ...transport.HandleOption) {
	c.t.Helper()
	must(c.t, c.Node(node).Handle(subject, func(ctx context.Context, m transport.Message) (transport.Message, error) {
		return transport.Message{}, fn(ctx, m)
	}, opts...))
	settle()
}

func succeed(context.Context, transport.Message) error { return nil }

// call calls a function, and fails the test after an error.
func (c *cluster) call(ctx context.Context, node, subject string, opts ...transport.CallOption) {
	c.t.Helper()
	_, err := c.Node(node).Call(ctx, subject, nil, opts...)
	must(c.t, err)
}

// wantTree checks all spans: one line with the kind and the name for each, below its parent.
func (c *cluster) wantTree(want ...string) {
	c.t.Helper()
	settle()

	spans := c.recorder.Ended()
	if open := len(c.recorder.Started()) - len(spans); open != 0 {
		c.t.Errorf("%d spans have not ended", open)
	}

	known := make(map[trace.SpanID]bool)
	for _, s := range spans {
		known[s.SpanContext().SpanID()] = true
	}

	var got []string
	var add func(s sdktrace.ReadOnlySpan, depth int)
	add = func(s sdktrace.ReadOnlySpan, depth int) {
		got = append(got, fmt.Sprint(strings.Repeat("  ", depth), s.SpanKind(), " ", s.Name()))
		for _, child := range spans {
			if child.Parent().SpanID() == s.SpanContext().SpanID() && child.SpanContext().TraceID() == s.SpanContext().TraceID() {
				add(child, depth+1)
			}
		}
	}
	for _, s := range spans {
		if !known[s.Parent().SpanID()] {
			add(s, 0)
		}
	}

	if !slices.Equal(got, want) {
		c.t.Errorf("the spans are\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// span returns the only span of a kind with this name.
func (c *cluster) span(kind trace.SpanKind, name string) sdktrace.ReadOnlySpan {
	c.t.Helper()
	settle()

	found := slices.DeleteFunc(c.recorder.Ended(), func(s sdktrace.ReadOnlySpan) bool {
		return s.SpanKind() != kind || s.Name() != name
	})
	if len(found) != 1 {
		c.t.Fatalf("there are %d %v spans %q, want 1", len(found), kind, name)
	}
	return found[0]
}

// wantAttributes checks attributes, given as "key=value". An empty value means an absent one.
func wantAttributes(t *testing.T, span sdktrace.ReadOnlySpan, want ...string) {
	t.Helper()
	set := attribute.NewSet(span.Attributes()...)
	for _, pair := range want {
		key, value, _ := strings.Cut(pair, "=")
		if got, _ := set.Value(attribute.Key(key)); fmt.Sprint(got.AsInterface()) != value && (value != "" || set.HasValue(attribute.Key(key))) {
			t.Errorf("the %v span %s has %s=%v, want %q", span.SpanKind(), span.Name(), key, got.AsInterface(), value)
		}
	}
}

// settle lets a second of virtual time pass, in which messages arrive and handlers return.
func settle() { time.Sleep(time.Second) }

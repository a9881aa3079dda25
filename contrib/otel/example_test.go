package kithotel_test

import (
	"context"
	"fmt"
	"log"

	"go.opentelemetry.io/otel"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/kith-go/kith"
	kithotel "github.com/kith-go/kith/contrib/otel"
	"github.com/kith-go/kith/transport"
)

func Example() {
	exporter := tracetest.NewInMemoryExporter() // or that for OTLP
	config := kith.Config{Standalone: true, PeersPath: "none.json"}
	if err := greet(context.Background(), config, exporter); err != nil {
		log.Fatal(err)
	}
	// Output:
	// server span greet
	// client span greet
}

func greet(ctx context.Context, config kith.Config, exporter *tracetest.InMemoryExporter) error {
	provider := sdktrace.NewTracerProvider(sdktrace.WithBatcher(exporter))
	defer provider.Shutdown(context.WithoutCancel(ctx))
	otel.SetTracerProvider(provider)

	kithotel.Instrument(&config)
	node, err := kith.Start(ctx, config)
	if err != nil {
		return err
	}
	defer node.Leave(context.Background())

	err = node.Handle("greet", func(context.Context, transport.Message) (transport.Message, error) {
		return transport.Message{Body: []byte("hello")}, nil
	})
	if err != nil {
		return err
	}
	if _, err := node.Call(ctx, "greet", nil); err != nil {
		return err
	}

	err = provider.ForceFlush(ctx)
	for _, span := range exporter.GetSpans() {
		fmt.Println(span.SpanKind, "span", span.Name)
	}
	return err
}

package kithotel

import (
	"context"
	"strconv"
	"testing"

	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/kith-go/kith/transport"
)

// A peer that is down cannot say that it has no such handler.
func TestUnansweredCallsHaveFewNames(t *testing.T) {
	spans := tracetest.NewSpanRecorder()
	m := &middleware{tracer: trace.NewTracerProvider(trace.WithSpanProcessor(spans)).Tracer("")}
	call := m.caller(func(context.Context, string, transport.Message) (transport.Message, error) {
		return transport.Message{}, context.DeadlineExceeded
	})
	for i := range 4 * maxSubjects {
		_, _ = call(t.Context(), "bravo", transport.Message{Subject: strconv.Itoa(i % (2 * maxSubjects))})
	}

	counts := make(map[string]int)
	for _, span := range spans.Ended() {
		counts[span.Name()]++
	}
	if len(counts) != maxSubjects+1 || counts["0"] != 2 {
		t.Errorf("%d names, and %d spans of the first subject", len(counts), counts["0"])
	}
}

package enginetest

import (
	"context"
	"testing"

	"github.com/kith-go/kith/internal/testutil/leak"
	"github.com/kith-go/kith/transport"
)

func TestMain(m *testing.M) { leak.Main(m) }

// echo replies with the request.
func echo(_ context.Context, r transport.Message) (transport.Message, error) {
	return transport.Message{Header: r.Header, Body: r.Body}, nil
}

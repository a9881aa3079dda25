package transport_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/zmtp"
)

type division struct{ A, B float64 }

// startDivider starts two nodes, of which bravo handles "divide". It returns alpha, and the number
// of calls of the function.
func startDivider(t *testing.T) (*transport.Messenger, *atomic.Int32) {
	all, calls := startNodes(t, "alpha", "bravo"), new(atomic.Int32)
	divide := func(ctx context.Context, d division) (float64, error) {
		calls.Add(1)
		if m := transport.MessageOf(ctx); m.Header["refuse"] != "" {
			return 0, transport.Coded("refused", fmt.Errorf("%s may not %s", m.Peer, m.Subject))
		}
		if d == (division{}) {
			return 0, nil
		}
		return d.A / d.B, nil
	}

	if err := all["bravo"].Handle("divide", transport.TypedHandler(divide)); err != nil {
		t.Fatal(err)
	}
	return all["alpha"], calls
}

func TestTypedCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		alpha, _ := startDivider(t)
		ctx := t.Context()

		if got, err := transport.TypedCall[float64](ctx, alpha.Call, "divide", division{6, 4}); got != 1.5 || err != nil {
			t.Errorf("call: %v, %v", got, err)
		}
		if got, err := transport.TypedRequest[int](ctx, alpha.Request, "bravo", "divide", division{6, 3}); got != 2 || err != nil {
			t.Errorf("request: %v, %v", got, err)
		}
		for body, want := range map[string]string{"": "0", `{"a":1,"b":2,"new":true}` + "\n": "0.5"} {
			if m, err := alpha.Call(ctx, "divide", []byte(body)); string(m.Body) != want || err != nil {
				t.Errorf("the body %q: %s, %v", body, m.Body, err)
			}
		}

		refuse := transport.WithHeader(transport.Header{"refuse": "yes"})
		_, err := transport.TypedCall[float64](ctx, alpha.Call, "divide", division{}, refuse)
		if e, ok := errors.AsType[*transport.RemoteError](err); !ok || e.Code != "refused" || e.Text != "alpha may not divide" {
			t.Errorf("the function's error arrives as %v", err)
		}
		if _, err := transport.TypedCall[int](ctx, alpha.Call, "other", 0); !errors.Is(err, transport.ErrNoHandler) {
			t.Errorf("without a handler: %v", err)
		}
		if alpha.Handle("nil", transport.TypedHandler[int, int](nil)) == nil {
			t.Error("a nil function is accepted")
		}
	})
}

func TestTypedEncodingErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		alpha, calls := startDivider(t)
		ctx := t.Context()

		_, err := transport.TypedCall[float64](ctx, alpha.Call, "divide", division{A: math.NaN()})
		if !errors.Is(err, transport.ErrEncoding) || outcome.Of(err) != outcome.NotDone {
			t.Errorf("a request that cannot be encoded: %v", err)
		}
		for _, body := range []string{"{", `{"A":"one"}`, `{} {}`, "[]"} {
			_, err := alpha.Call(ctx, "divide", []byte(body))
			if e, ok := errors.AsType[*transport.RemoteError](err); !ok || e.Code != transport.CodeBadRequest {
				t.Errorf("the request %q: %v", body, err)
			}
		}
		if calls.Load() != 0 {
			t.Errorf("the function has run %d times", calls.Load())
		}

		_, err = transport.TypedCall[float64](ctx, alpha.Call, "divide", division{A: 1})
		if outcome.Of(err) != outcome.Done || !strings.Contains(fmt.Sprint(err), "the reply cannot be encoded") {
			t.Errorf("a reply that cannot be encoded: %v", err)
		}
		_, err = transport.TypedCall[string](ctx, alpha.Call, "divide", division{1, 1})
		if !errors.Is(err, transport.ErrEncoding) || outcome.Of(err) != outcome.Done || !strings.Contains(err.Error(), "bravo") {
			t.Errorf("a reply that cannot be decoded: %v", err)
		}
	})
}

func ExampleTypedCall() {
	// A messenger without peers stands for a kith.Node.
	engine := zmtp.New(zmtp.Config{Endpoint: "tcp://127.0.0.1:*"})
	node, err := transport.New(transport.Config{Name: "alpha", Engine: engine})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer node.Close()

	type size struct{ Width, Height int }
	err = node.Handle("area", transport.TypedHandler(func(_ context.Context, s size) (int, error) {
		return s.Width * s.Height, nil
	}))
	if err != nil {
		fmt.Println(err)
		return
	}

	fmt.Println(transport.TypedCall[int](context.Background(), node.Call, "area", size{Width: 2, Height: 3}))
	// Output: 6 <nil>
}

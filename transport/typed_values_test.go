package transport_test

import (
	"context"
	"errors"
	"math/big"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/transport"
)

func TestTypedCallsKeepOrRefuseValues(t *testing.T) {
	type wallet struct {
		Balance big.Int // its methods have a pointer receiver
		Owner   string
	}

	synctest.Test(t, func(t *testing.T) {
		all, calls := startNodes(t, "alpha", "bravo"), 0
		err := all["bravo"].Handle("initial", transport.TypedHandler(func(_ context.Context, w wallet) (wallet, error) {
			calls++
			w.Owner = w.Owner[:1]
			return w, nil
		}))
		if err != nil {
			t.Fatal(err)
		}
		call := func(owner string) (wallet, error) {
			return transport.TypedCall[wallet](t.Context(), all["alpha"].Call, "initial", wallet{*big.NewInt(500), owner})
		}

		if w, err := call("ann"); err != nil || w.Balance.Int64() != 500 {
			t.Errorf("the balance is %v, error %v", &w.Balance, err)
		}

		_, err = call("\xff")
		if !errors.Is(err, transport.ErrEncoding) || outcome.Of(err) != outcome.NotDone || calls != 1 || !strings.Contains(err.Error(), "request.Owner is not valid UTF-8") {
			t.Errorf("a request that JSON would change: %v, after %d calls", err, calls)
		}

		_, err = call("émile")
		if err == nil || outcome.Of(err) != outcome.Done || !strings.Contains(err.Error(), "reply.Owner is not valid UTF-8") {
			t.Errorf("a reply that JSON would change: %v", err)
		}
	})
}

package connlimit_test

import (
	"context"
	"errors"
	"net/netip"
	"testing"

	"github.com/kith-go/kith/internal/net/connlimit"
)

func TestTurns(t *testing.T) {
	turns := connlimit.NewTurns(1)
	one, other := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")
	take := func(host netip.Addr) func() {
		done, err := turns.Take(t.Context(), host)
		if err != nil {
			t.Fatal(err)
		}
		return done
	}

	done := take(one)
	take(other)()

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := turns.Take(ended, one); !errors.Is(err, connlimit.ErrHost) {
		t.Errorf("while the turn is taken: %v", err)
	}

	go done()
	take(one)()
}

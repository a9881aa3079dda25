package ratelimit_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/ratelimit"
)

func TestOneNameHasOneWindowOnANode(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		burst, daily := ratelimit.Limit{Calls: 5, Per: time.Second}, ratelimit.Limit{Calls: 10, Per: 24 * time.Hour}
		if _, err := ratelimit.New(s.Node("alpha"), "test", ratelimit.Limit{Per: time.Hour}); err == nil {
			s.t.Fatal("a limit without calls is valid") // and it must not take the name
		}
		s.allows(s.limiter("alpha", burst), "ann", 4)

		_, err := ratelimit.New(s.Node("alpha"), "test", daily)
		if !errors.Is(err, kv.ErrInvalid) || !strings.Contains(err.Error(), "own name") {
			s.t.Errorf("another window: got %v", err)
		}

		s.allows(s.limiter("alpha", ratelimit.Limit{Calls: 7, Per: time.Second}), "ann", 5)
		s.allows(s.limiter("bravo", daily), "bob", 9) // as in a roll-out
	})
}

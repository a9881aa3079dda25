package admit

import (
	"context"
	"fmt"
	"sync"

	"github.com/kith-go/kith/internal/api/usage"
	"github.com/kith-go/kith/internal/base/fair"
	"github.com/kith-go/kith/internal/base/outcome"
)

// Shares bounds the requests in progress. Each request takes a place. A client gets another place
// only while it holds fewer places than are free. So one client takes at most half of the places,
// and n busy clients leave 1/(n+1) of them to other clients. It is safe for concurrent use.
type Shares struct {
	counts *usage.Queue

	mu   sync.Mutex
	free int
	used map[string]int // by client; never 0
}

// NewShares returns shares of this many places, which report to counts.
func NewShares(places int, counts *usage.Queue) *Shares {
	return &Shares{counts: counts, free: places, used: make(map[string]int)}
}

// Enter takes a place, or fails with ErrOverloaded. It does not block.
func (s *Shares) Enter(ctx context.Context) error {
	client := fair.Client(ctx)

	s.mu.Lock()
	defer s.mu.Unlock()
	if used := s.used[client]; used >= s.free {
		s.counts.Refused.Add(1)
		return fmt.Errorf("%w: this client has its share of the requests in progress (%d)", outcome.ErrOverloaded, used)
	}

	s.used[client]++
	s.free--
	s.counts.Admitted.Add(1)
	return nil
}

// Leave frees the place that Enter has taken with ctx.
func (s *Shares) Leave(ctx context.Context) {
	client := fair.Client(ctx)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.free++
	if s.used[client]--; s.used[client] == 0 {
		delete(s.used, client)
	}
}

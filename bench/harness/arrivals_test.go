package harness

import (
	"context"
	"testing"
	"time"
)

func TestArrivalsDoNotWaitForEachOther(t *testing.T) {
	tenth := make(chan struct{})
	s, err := Arrivals{Rate: 5000, Window: 20 * time.Millisecond}.Run(t.Context(), func(ctx context.Context, i int) error {
		if i == 10 {
			close(tenth)
		}
		select {
		case <-tenth:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	if n := s.Done(); n < 70 || n > 130 {
		t.Errorf("%d operations, want about 100", n)
	}
}

func TestRelayDelaysBothDirections(t *testing.T) {
	const added = 500 * time.Microsecond
	if took, err := roundTripTime(added); err != nil || took < added {
		t.Errorf("a round trip took %v (%v), want at least %v", took, err, added)
	}
}

package link_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/testutil/bubble"
	"github.com/kith-go/kith/kithtest/memnet"
)

// The handshakes of an address that has proved the key wait for their turn. Those that would not
// get it in time fail early, and the others succeed.
func TestBurstOfHandshakes(t *testing.T) {
	for _, tc := range []struct {
		delay       time.Duration
		least, most int32
	}{
		{time.Millisecond, 100, 100},
		{400 * time.Millisecond, 32, 99},
	} {
		bubble.Test(t, func(t *testing.T) {
			n, key := memnet.New(1), clusterkey.New()
			defer n.Close()
			n.SetDefault(memnet.Conditions{Delay: tc.delay})

			alpha, bravo := listen(t, n, alphaAddr, "alpha", key), listen(t, n, bravoAddr, "bravo", key)
			defer alpha.Close()
			defer bravo.Close()

			call := link.Call{Name: "bravo", Addr: "10.0.0.2:8000", Purpose: link.Probe}
			if _, _, err := alpha.Dial(t.Context(), call); err != nil {
				t.Fatal(err)
			}

			var succeeded atomic.Int32
			var wg sync.WaitGroup
			for range 100 {
				time.Sleep(time.Microsecond) // or the network's backlog overflows
				wg.Go(func() {
					if _, _, err := alpha.Dial(t.Context(), call); err == nil {
						succeeded.Add(1)
					} else if link.FailureOf(err) == link.FailureSilent {
						t.Errorf("delay %v: %v", tc.delay, err)
					}
				})
			}
			wg.Wait()

			if got := succeeded.Load(); got < tc.least || got > tc.most {
				t.Errorf("delay %v: %d handshakes have succeeded, want %d to %d", tc.delay, got, tc.least, tc.most)
			}
		})
	}
}

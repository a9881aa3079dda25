package link_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/kithtest/memnet"
)

// An address that has proved the key may have many handshakes at once, also slow ones.
func TestBurstOfHandshakes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, key := memnet.New(1), clusterkey.New()
		defer n.Close()
		n.SetDefault(memnet.Conditions{Delay: 400 * time.Millisecond})

		alpha, bravo := listen(t, n, alphaAddr, "alpha", key), listen(t, n, bravoAddr, "bravo", key)
		defer alpha.Close()
		defer bravo.Close()

		probe := func() {
			call := link.Call{Name: "bravo", Addr: "10.0.0.2:8000", Purpose: link.Probe}
			if _, _, err := alpha.Dial(t.Context(), call); err != nil {
				t.Error(err)
			}
		}
		probe()

		var wg sync.WaitGroup
		for range 100 {
			time.Sleep(time.Microsecond) // or the network's backlog overflows
			wg.Go(probe)
		}
		wg.Wait()
	})
}

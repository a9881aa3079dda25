package link

import (
	"context"
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/kithtest/memnet"
)

// Neither side knows of the other's delay, so the first handshake may fail.
func TestLateStrangersShakeHands(t *testing.T) {
	const delay = 8 * time.Second
	for _, delays := range [][2]time.Duration{{delay, 0}, {0, delay}, {delay, delay}} {
		synctest.Test(t, func(t *testing.T) {
			network, key := memnet.New(1), clusterkey.New()
			defer network.Close()
			network.SetDefault(memnet.Conditions{Delay: time.Millisecond})
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()

			var links [2]*Link
			var meters [2]*late.Meter
			for i, d := range delays {
				host, processor := network.Host(netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)})), new(late.RunQueue)
				host.SetSchedulingDelay(d)
				processor.SetDelay(d)
				meters[i] = late.NewMeter(processor.Wait)
				go meters[i].Run(ctx)
				links[i], _ = open(t, fmt.Sprint("n", i), func(c *Config) {
					c.Network, c.Bind, c.Key, c.Late = host, host.Addr().String()+":8318", key, meters[i]
				})
			}
			time.Sleep(3 * delay)

			call := Call{Addr: links[1].Addr().String(), Purpose: Probe}
			_, _, _ = links[0].Dial(ctx, call)
			if _, _, err := links[0].Dial(ctx, call); err != nil {
				t.Fatalf("delays %v: %v", delays, err)
			}
			for i, m := range meters {
				if known := m.Allow(0, 1); known != delay {
					t.Errorf("delays %v: n%d allows for %v", delays, i, known)
				}
			}
		})
	}
}

func TestExtendedHandshakesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slow slowParties
		slow.add("former")
		time.Sleep(slowMemory + 1)
		if extra, _ := slow.begin("former"); extra != 0 {
			t.Error("an old time-out still counts")
		}

		extended := 0
		for party := range maxHandshaking {
			slow.add(fmt.Sprint(party))
			for range maxPerHost {
				if extra, _ := slow.begin(fmt.Sprint(party)); extra > 0 {
					extended++
				}
			}
		}
		if extended != maxHandshaking/4 {
			t.Errorf("%d handshakes are extended", extended)
		}
	})
}

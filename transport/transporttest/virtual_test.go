package transporttest

import (
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/leak"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/messagenet"
	"github.com/kith-go/kith/kithtest/memnet"
)

func TestMain(m *testing.M) { leak.Main(m) }

// The suite skips tests silently if a method is missing.
var _ interface {
	Killer
	Stopper
	Mover
	Breaker
} = (*messagenet.Network)(nil)

// TestContractInVirtualTime runs the suite with the engine zmtp, with and without delay.
func TestContractInVirtualTime(t *testing.T) {
	long.Test(t)
	run := func(t *testing.T, conditions memnet.Conditions, seeds int) {
		Run(t, Suite{Virtual: true, Seeds: seeds, World: func(t *testing.T) World {
			network := messagenet.New(t)
			network.SetDefault(conditions)
			return network
		}})
	}

	t.Run("Slow", func(t *testing.T) {
		run(t, memnet.Conditions{Delay: time.Millisecond, Jitter: 7 * time.Millisecond}, 12)
	})
	t.Run("Instant", func(t *testing.T) { run(t, memnet.Conditions{}, 4) })
}

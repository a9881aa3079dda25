package transporttest

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/leak"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/inproc"
)

func TestMain(m *testing.M) { leak.Main(m) }

// inprocNetwork adapts an inproc.Network to the suite.
type inprocNetwork struct {
	*inproc.Network
	mu    sync.Mutex
	moves map[string]int
}

// The suite skips tests silently if a method is missing.
var _ interface {
	Killer
	Stopper
	Mover
	Breaker
} = (*inprocNetwork)(nil)

func (n *inprocNetwork) Address(name string) transport.Address {
	n.mu.Lock()
	defer n.mu.Unlock()
	return transport.Address{Name: name, Endpoint: fmt.Sprintf("mem:%s/%d", name, n.moves[name])}
}

func (n *inprocNetwork) Engine(name string) transport.Engine {
	return n.Network.Engine(n.Address(name).Endpoint)
}

func (n *inprocNetwork) Move(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.moves[name]++
}

func inprocSuite(o inproc.Options, virtual bool) Suite {
	return Suite{
		World: func(*testing.T) World {
			return &inprocNetwork{Network: inproc.New(o), moves: map[string]int{}}
		},
		Virtual: virtual,
	}
}

// TestContractInproc runs the suite in virtual time, with and without delay, and in real time.
func TestContractInproc(t *testing.T) {
	long.Test(t)
	t.Run("Slow", func(t *testing.T) {
		s := inprocSuite(inproc.Options{Seed: 1, MinDelay: time.Millisecond, MaxDelay: 8 * time.Millisecond}, true)
		s.Seeds = 12
		Run(t, s)
	})
	t.Run("Instant", func(t *testing.T) { Run(t, inprocSuite(inproc.Options{}, true)) })
	t.Run("RealTime", func(t *testing.T) {
		s := inprocSuite(inproc.Options{}, false)
		s.Seeds = 1
		Run(t, s)
	})
}

package programs

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"reflect"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/node/host"
	"github.com/kith-go/kith/kithtest/memdisk"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/peers"
)

// fleet has machines with one configuration, by default without a peers file, in virtual time.
// alpha, bravo and charlie are the seeds, at the addresses 1 to 3.
type fleet struct {
	*recorder
	network *memnet.Network
	disks   map[string]*memdisk.Disk
	seeds   [3]*kith.Node

	configure func(*fleet, *kith.Config) // completes each configuration
}

func runFleet(t *testing.T, main func(*fleet)) { runFleetWith(t, func(*fleet, *kith.Config) {}, main) }

func runFleetWith(t *testing.T, configure func(*fleet, *kith.Config), main func(*fleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{recorder: record(t), network: memnet.New(1), disks: map[string]*memdisk.Disk{}, configure: configure}
		f.network.SetDefault(memnet.Conditions{Delay: time.Millisecond})
		t.Cleanup(func() {
			f.network.Close()
			time.Sleep(time.Minute) // goroutines of memberlist end at their next tick
		})

		f.startSeeds()
		main(f)
	})
}

// startSeeds starts the seeds together, and lets them settle.
func (f *fleet) startSeeds() {
	started := make(chan error, len(f.seeds))
	for i := range f.seeds {
		cfg := f.config(nodeNames[i], i+1)
		go func() {
			var err error
			f.seeds[i], err = f.start(cfg)
			started <- err
		}()
	}
	for range f.seeds {
		f.must(<-started)
	}
	time.Sleep(3 * time.Second)
}

func fleetAddress(n int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, byte(n)}) }

func (f *fleet) config(name string, address int) kith.Config {
	if f.disks[name] == nil {
		f.disks[name] = memdisk.New()
	}
	cfg := kith.Config{
		Name: name, Join: "10.0.0.1:7000,10.0.0.2:7000,10.0.0.3:7000", Insecure: true, Dir: "/state",
		Logger:     slog.New(slog.DiscardHandler),
		Network:    f.network.Host(fleetAddress(address)),
		Simulation: kith.NewSimulation(host.Simulate(f.disks[name].Mount(), fleetAddress(address))),
	}

	expect := reflect.ValueOf(&cfg).Elem().FieldByName("Expect")
	if !expect.IsValid() {
		f.t.Fatal("this release lacks Config.Expect")
	}
	expect.SetInt(3)
	f.configure(f, &cfg)
	return cfg
}

// start starts a node, and waits until it is ready.
func (f *fleet) start(cfg kith.Config) (*kith.Node, error) {
	ctx, cancel := context.WithTimeout(f.t.Context(), time.Minute)
	defer cancel()

	node, err := kith.Start(ctx, cfg)
	if err != nil {
		return nil, err
	}
	f.t.Cleanup(func() { node.Close() })
	return node, node.Ready(ctx)
}

// replace rebuilds a machine under a new name. It removes the old entry when the new node is ready.
func (f *fleet) replace(ctx context.Context, old *kith.Node, address int) error {
	f.must(old.Leave(ctx))
	node, err := f.start(f.config(old.Name()+"-2", address))
	if err != nil {
		return err
	}
	return node.EditPeers(ctx, func(list *peers.Peers) error { return list.Remove(old.Name()) })
}

func TestWorkerRebuiltAtItsAddress(t *testing.T) {
	runFleet(t, func(f *fleet) {
		worker, err := f.start(f.config("delta", 4))
		f.must(err)
		f.call(0, time.Minute, func(ctx context.Context, _ int) error { return f.replace(ctx, worker, 4) })
	})
}

func TestSeedRebuiltAtItsAddress(t *testing.T) {
	runFleet(t, func(f *fleet) {
		for _, i := range []int{2, 1} {
			f.call(0, time.Minute, func(ctx context.Context, _ int) error { return f.replace(ctx, f.seeds[i], i+1) })
		}
	})
}

// A roll-out rebuilds a seed every 30 s. It neither asks whether the last one is ready, nor removes an entry.
func TestSeedsRebuiltOnTimer(t *testing.T) {
	runFleet(t, func(f *fleet) {
		var starts sync.WaitGroup
		for _, i := range []int{2, 1} {
			f.must(f.seeds[i].Leave(f.t.Context()))
			cfg := f.config(nodeNames[i]+"-2", i+1)
			starts.Go(func() {
				_, err := f.start(cfg)
				f.check(err)
			})
			time.Sleep(30 * time.Second)
		}
		starts.Wait()
		f.call(0, time.Minute, func(ctx context.Context, _ int) error { return f.seeds[0].Ready(ctx) })
	})
}

// A service starts before its machine's VPN, and takes the address for its clients from Node.Self.
func TestStartBeforeOwnAddress(t *testing.T) {
	runFleet(t, func(f *fleet) {
		f.must(f.seeds[2].Close())
		cfg := f.config("charlie", 3)
		cfg.Join = "10.0.0.99:7000" // nothing answers
		cfg.Simulation = kith.NewSimulation(host.Simulate(f.disks["charlie"].Mount(), netip.MustParseAddr("172.17.0.1")))

		node, err := kith.Start(f.t.Context(), cfg)
		f.must(err)
		defer node.Close()

		if got := node.Self().Host(); got != "10.0.0.3" {
			f.check(fmt.Errorf("clients get the address %s", got))
		}
		f.call(0, time.Minute, func(ctx context.Context, _ int) error { return node.Ready(ctx) })
	})
}

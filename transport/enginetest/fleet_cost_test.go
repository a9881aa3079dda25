package enginetest

import (
	"flag"
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/messagenet"
	"github.com/kith-go/kith/transport"
)

var largestFleet = flag.Int("fleet.size", 300, "the size of the largest fleet whose cost is measured")

// costPerNode is what a fleet uses, divided by its size.
type costPerNode struct{ dials, writes, bytes, goroutines float64 }

// measureFleet starts n nodes at once. Each handles a function, subscribes, and calls a function of
// another node; one publishes; then all are idle for half a minute.
func measureFleet(t *testing.T, n int) (cost costPerNode) {
	before := runtime.NumGoroutine()
	withFleet(t, n, func(f *fleet) {
		var subs []*transport.Subscription
		for _, node := range f.nodes {
			f.must(node.Handle("everywhere", echo))
			f.must(node.Handle(node.name, echo))
			sub, err := node.Subscribe("news")
			f.must(err)
			subs = append(subs, sub)
		}
		time.Sleep(time.Second)

		for i, node := range f.nodes {
			go func() {
				if _, err := node.Call(f.Context(), f.nodes[(i+1)%n].name, nil); err != nil {
					f.Error(err)
				}
			}()
		}
		f.publish(f.nodes[n-1], "hello")
		for _, sub := range subs {
			f.expect(sub, f.nodes[n-1], "hello")
		}

		time.Sleep(30 * time.Second)
		f.checkIdle()
		s, size := f.net.Stats(), float64(n)
		cost = costPerNode{
			dials:      float64(s.Dials) / size,
			writes:     float64(f.net.StreamWrites()) / size,
			bytes:      float64(s.StreamBytesSent) / size,
			goroutines: float64(runtime.NumGoroutine()-before) / size,
		}
	})
	t.Logf("per node of %d: %+.1f", n, cost)
	return cost
}

func TestFleetCostIsLinear(t *testing.T) {
	long.Costly(t)
	small := measureFleet(t, 30)
	for _, n := range []int{100, *largestFleet} {
		const most = 1.15
		if c := measureFleet(t, n); c.dials > most*small.dials || c.writes > most*small.writes ||
			c.bytes > most*small.bytes || c.goroutines > most*small.goroutines {
			t.Errorf("each of %d nodes costs %+.1f, each of 30 %+.1f", n, c, small)
		}
	}
}

func heapBytes() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// Nodes with new names join, offer a function, subscribe, publish, are called, and leave.
func TestMemoryIsFlatAfterManyJoins(t *testing.T) {
	long.Costly(t)
	synctest.Test(t, func(t *testing.T) {
		f, network := &fleet{T: t}, messagenet.New(t)
		start := func(name string, onDemand bool) (*fleetNode, transport.Route) {
			m, err := transport.New(transport.Config{Name: name, Engine: network.Engine(name)})
			f.must(err)
			return &fleetNode{Messenger: m}, transport.Route{Address: network.Address(name), OnDemand: onDemand}
		}
		hub, hubRoute := start("hub", false)
		defer hub.Close()
		stable, stableRoute := start("stable", true)
		defer stable.Close()
		kept := stable.Peer("guest-0")

		visit := func(i int) {
			guest, route := start(fmt.Sprint("guest-", i), true)
			defer guest.Close()

			routes := []transport.Route{hubRoute, stableRoute, route}
			hub.SetRoutes(routes)
			stable.SetRoutes(routes)
			guest.SetRoutes(routes)
			f.must(guest.Handle(route.Name, echo))
			_, err := guest.Subscribe(route.Name)
			f.must(err)
			_, err = guest.Publish(f.Context(), route.Name, nil)
			f.must(err)
			_, err = stable.Call(f.Context(), route.Name, nil)
			f.must(err)
			time.Sleep(100 * time.Millisecond)
		}
		heapAfter := func(first, end int) int64 {
			for i := first; i < end; i++ {
				visit(i)
			}
			time.Sleep(untilIdle)
			runtime.GC()
			for i := range 200 { // the handles that were collected are noticed at later departures
				visit(1_000_000 + end + i)
			}
			time.Sleep(untilIdle)
			return heapBytes()
		}

		before := heapAfter(0, 1000)
		grown := heapAfter(1000, 6000) - before
		f.Logf("the heap of %d bytes has grown by %d", before, grown)
		if grown > 100_000 { // 10 bytes for each join and node
			f.Errorf("after 5,000 joins and departures the heap has grown by %d bytes", grown)
		}
		if stable.Peer("guest-0") != kept {
			f.Error("a handle that the program has kept was replaced")
		}
	})
}

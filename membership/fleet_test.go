package membership

import (
	"flag"
	"fmt"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
)

var big = flag.Bool("big", false, "gossip with 300 nodes, and 5,000 observers that come and go; takes a minute or two")

// startFleet starts three listed peers and n observers, and waits until all know each other.
func startFleet(t *testing.T, n int) (f *fleet, listed, observers []*fleetNode) {
	f = newFleet(t)
	listed = f.start(listOf(3), numbered("peer", 3)...)
	observers = f.start(listOf(3), numbered("observer", n)...)
	f.awaitAgreement()
	return f, listed, observers
}

// idleCost is the traffic of one node in a second.
type idleCost struct{ packets, bytes, dials float64 }

func (f *fleet) idleCost(window time.Duration) idleCost {
	f.packets.Store(0)
	f.bytes.Store(0)
	f.dials.Store(0)
	time.Sleep(window)

	per := window.Seconds() * float64(len(f.running()))
	return idleCost{float64(f.packets.Load()) / per, float64(f.bytes.Load()) / per, float64(f.dials.Load()) / per}
}

func TestIdleCostDoesNotGrow(t *testing.T) {
	long.Test(t)

	sizes := []int{30, 60}
	if *big {
		sizes = []int{30, 100, 300}
	}

	var small idleCost
	for _, n := range sizes {
		synctest.Test(t, func(t *testing.T) {
			f, _, _ := startFleet(t, n-3)
			time.Sleep(35 * time.Second) // the news of the start fades
			cost := f.idleCost(syncInterval(n))
			t.Logf("%d nodes, each per second: %.1f packets, %.0f bytes, %.3f connections", n, cost.packets, cost.bytes, cost.dials)

			if n == 30 {
				small = cost
			}
			if cost.packets > 1.1*small.packets || cost.bytes > 1.2*small.bytes || cost.dials > small.dials {
				t.Errorf("%d nodes: %+v, 30 nodes: %+v", n, cost, small)
			}
		})
	}
}

// TestLongListIsSearchedTogether: a node does not dial each peer of a long list, neither at the
// start nor while many are down.
func TestLongListIsSearchedTogether(t *testing.T) {
	long.Test(t)
	synctest.Test(t, func(t *testing.T) {
		const listed, up = 300, 20
		f := newFleet(t)
		f.start(listOf(listed), numbered("peer", up)...)
		f.awaitAgreement()
		if cost := f.idleCost(10 * time.Second); cost.dials > 1.2 {
			t.Errorf("each node dials %.1f times per second", cost.dials)
		}
	})

	synctest.Test(t, func(t *testing.T) {
		const n = 40
		f := newFleet(t)
		f.start(listOf(n), numbered("peer", n)...)
		f.awaitAgreement()
		if dials := f.dials.Load(); dials > n*n {
			t.Errorf("%d nodes have opened %d connections to meet", n, dials)
		}
	})
}

func TestBurstOfChangesMakesFewViews(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := newMemberTable()
		for _, name := range numbered("old", 200) {
			table.update(member(name, StatusAlive, 1), time.Now())
		}

		go func() {
			for _, name := range numbered("new", 100) {
				time.Sleep(10 * time.Millisecond)
				table.update(member(name, StatusAlive, 1), time.Now())
			}
			table.close()
		}()

		views, changes := 0, 0
		for view := range table.watch(t.Context()) {
			views++
			changes += len(view.Changes)
		}
		if views > 10 || changes != 100 {
			t.Errorf("%d views with %d changes, want at most 10 with 100", views, changes)
		}
	})
}

func TestObserversDisappear(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, listed, observers := startFleet(t, 17)
		if m, _ := listed[0].Member("observer-0"); !m.Observer {
			t.Errorf("not an observer: %+v", m)
		}

		f.leaveAll(observers[:8])
		observers[8].kill()
		f.awaitAgreement()
	})
}

// TestChangesOfDepartingObserver has only two nodes, so that gossip cannot miss the one that watches.
func TestChangesOfDepartingObserver(t *testing.T) {
	for name, tt := range map[string]struct {
		depart func(*fleetNode)
		want   []ChangeKind
	}{
		"leaves":  {func(n *fleetNode) { n.fleet.leaveAll([]*fleetNode{n}) }, []ChangeKind{Leaving, Left, Forgotten}},
		"crashes": {func(n *fleetNode) { n.kill(); time.Sleep(10 * time.Second) }, []ChangeKind{Failed, Forgotten}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t)
				nodes := f.start(listOf(1), "peer-0", "observer")
				f.awaitAgreement()

				r := &reader{wake: make(chan struct{}, 1)}
				nodes[0].members.addReader(r)
				tt.depart(nodes[1])
				synctest.Wait()
				f.checkAgreement()

				var got []ChangeKind
				view, _ := nodes[0].members.next(canceled(), r)
				for _, c := range view.Changes {
					got = append(got, c.Kind)
				}
				if !slices.Equal(got, tt.want) {
					t.Errorf("changes: %v, want %v", got, tt.want)
				}
			})
		})
	}
}

func TestObserverNameMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _, observers := startFleet(t, 9)

		f.leaveAll(observers[:1])
		again := f.start(listOf(3), "observer-0")
		f.awaitAgreement()

		// After a crash, the name is free once the failure is detected.
		again[0].kill()
		f.start(listOf(3), "observer-0")
		f.awaitAgreement()
	})
}

// A node can hear of a member's new address before it learns of the death at the former one, and
// memberlist then drops the news. The node finds the member before the first regular exchange.
func TestMoveHeardBeforeDeath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		f.timing.ProbeInterval = time.Minute // only the test declares deaths
		start := func(name string) *fleetNode {
			n := f.start(listOf(1), name)[0]
			n.deaf.Store(true) // only exchanges carry news
			time.Sleep(time.Second)
			return n
		}
		declareDead := func(on *fleetNode) {
			m, _ := on.Member("mover")
			on.Crashed(m.Name, m.Incarnation)
			time.Sleep(time.Second)
		}

		peer, former, watcher := start("peer-0"), start("mover"), start("watcher")
		former.kill()
		declareDead(peer)
		moved := start("mover")
		watcher.syncWithAny(func(m Member) bool { return m.Name == "peer-0" })
		if m, _ := watcher.Member("mover"); m.Addr != former.Addr() {
			t.Fatalf("the watcher has %+v, want the former address", m)
		}

		declareDead(watcher)
		time.Sleep(fetchSpread(3))
		if m, _ := watcher.Member("mover"); m.Addr != moved.Addr() || m.Status != StatusAlive {
			t.Errorf("the watcher has %+v, want it alive at %v", m, moved.Addr())
		}
	})
}

// TestObserverReturns cuts an observer off until the others have forgotten it. None of them looks
// for it, and it may not have noticed that the listed peers were out of reach.
func TestObserverReturns(t *testing.T) {
	for _, away := range []time.Duration{0, 2 * time.Minute} {
		t.Run(fmt.Sprint(away), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, listed, observers := startFleet(t, 12)

				observers[0].cut.Store(true)
				for known := true; known; time.Sleep(100 * time.Millisecond) {
					_, known = listed[0].Member("observer-0")
				}
				time.Sleep(away)

				observers[0].cut.Store(false)
				f.awaitAgreement()
			})
		})
	}
}

// TestUnprobedNodeIntroducesItself: an observer that was declared failed returns before the first
// regular exchange, although it believes that all is well.
func TestUnprobedNodeIntroducesItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		f.timing.ProbeInterval = 200 * time.Millisecond // it notices the silence after 4 to 8 s
		beforeExchange := time.After(minSyncInterval - time.Millisecond)
		nodes := f.start(listOf(1), "peer-0", "observer")
		f.awaitAgreement()

		peer, observer := nodes[0], nodes[1]
		observer.deaf.Store(true)
		peer.Crashed("observer", observer.id.Incarnation)
		time.Sleep(3 * time.Second) // until the peer no longer repeats that
		observer.deaf.Store(false)
		if _, known := peer.Member("observer"); known {
			t.Fatal("the observer was not declared failed")
		}

		<-beforeExchange
		f.checkAgreement()
	})
}

// TestObserversReturnTogether: they still probe each other, so they may notice no silence.
func TestObserversReturnTogether(t *testing.T) {
	long.Test(t)
	synctest.Test(t, func(t *testing.T) {
		f, listed, observers := startFleet(t, 47)
		time.Sleep(30 * time.Second)

		for _, n := range observers[:5] {
			n.cut.Store(true)
		}
		for len(listed[0].Members()) > 45 {
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(3 * time.Second)

		for _, n := range observers[:5] {
			n.cut.Store(false)
		}
		f.awaitAgreement()
	})
}

func TestMemoryIsFlatUnderChurn(t *testing.T) {
	long.Test(t)
	synctest.Test(t, func(t *testing.T) {
		const batch = 5
		f, _, _ := startFleet(t, 0)

		round := 0
		heapAfter := func(observers int) uint64 {
			for range observers / batch {
				round++
				nodes := f.start(listOf(3), numbered(fmt.Sprint("round-", round), batch)...)
				time.Sleep(time.Second)
				nodes[0].kill()
				f.leaveAll(nodes[1:])
			}
			time.Sleep(2 * time.Minute)
			f.checkAgreement()

			var stats runtime.MemStats
			runtime.GC()
			runtime.GC() // empties the pools
			runtime.ReadMemStats(&stats)
			return stats.HeapAlloc
		}

		first, more := 50, 200
		if *big {
			first, more = 500, 4500
		}

		before, after := heapAfter(first), heapAfter(more)
		t.Logf("heap after %d observers: %d KiB, after %d more: %d KiB", first, before>>10, more, after>>10)
		if after > before+128<<10 { // one that three nodes keep takes more than 1 KiB
			t.Errorf("the heap has grown from %d to %d bytes", before, after)
		}
	})
}

func TestDepartedMembersAreLimited(t *testing.T) {
	table, start := newMemberTable(), time.Now()
	for i, name := range []string{"listed", "oldest", "older", "latest"} {
		table.update(member(name, StatusLeft, 1), start.Add(time.Duration(i)*time.Second))
	}
	table.update(member("alive", StatusAlive, 1), start)

	table.limitDeparted(1, map[string]bool{"listed": true})
	if got, want := (View{Members: table.snapshot()}).String(), "alive alive, latest left, listed left"; got != want {
		t.Errorf("members: %s, want %s", got, want)
	}
}

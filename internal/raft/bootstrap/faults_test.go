package bootstrap

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest/memdisk"
)

// TestBootstrap: messages are lost and delayed, nodes are killed and lose power. One record is committed, and all
// voters have it in the end.
func TestBootstrap(t *testing.T) {
	for n := 1; n <= 5; n++ {
		for seed := range seeds(16) {
			t.Run(fmt.Sprintf("%d/%d", n, seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newSimulation(t, seed, peersOf(phonetic[:n]...))
					defer w.end()
					w.injectFaults(10*time.Second, 0)
					w.settle(30 * time.Second)
					w.expectAll(Joined)
				})
			})
		}
	}
}

// TestBootstrapWithLostDisks: less than a majority of the voters also lose their disks. One record is committed, no node
// uses a Raft ID after it has lost a promise under that ID, and all become members.
func TestBootstrapWithLostDisks(t *testing.T) {
	long.Test(t)
	for _, n := range []int{3, 5} {
		for seed := range seeds(50) {
			t.Run(fmt.Sprintf("%d/%d", n, seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newSimulation(t, seed, peersOf(phonetic[:n]...))
					defer w.end()
					w.injectFaults(10*time.Second, (n-1)/2)
					w.settle(30 * time.Second)
					w.expectAll(Joined)
				})
			})
		}
	}
}

// TestOverrides: operators override without need, differently on different nodes, while disks are lost. There may be several
// clusters then, but in none of them a node uses a Raft ID after it has lost a promise under that ID. Without lost disks there is
// one cluster.
func TestOverrides(t *testing.T) {
	long.Test(t)
	for _, n := range []int{3, 5} {
		for seed := range seeds(36) {
			wipes := int(seed) % 3
			t.Run(fmt.Sprintf("%d/%d", n, seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newSimulation(t, seed, peersOf(phonetic[:n]...))
					defer w.end()
					w.several, w.overrides = wipes > 0, true
					w.injectFaults(20*time.Second, wipes)
					w.settle(10 * time.Second)
				})
			})
		}
	}
}

// TestChangingLists: nodes receive several peers lists, each in its own order. One cluster is formed, and the nodes
// that are not in it know that.
func TestChangingLists(t *testing.T) {
	long.Test(t)
	lists := [][]Peer{
		peersOf(phonetic[:3]...),
		peersOf(phonetic[:5]...),
		peersOf(phonetic[:4]...),
		{{1, "alpha"}, {2, "bravo"}, {4, "delta"}},
		{{1, "echo"}, {2, "alpha"}, {3, "bravo"}},
	}
	for seed := range seeds(60) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newSimulation(t, seed, peersOf(phonetic[:5]...))
				defer w.end()
				w.lists = lists
				w.injectFaults(15*time.Second, 0)
				last := lists[w.newRand().IntN(len(lists))]
				for _, n := range w.all() {
					n.follow(last)
				}
				w.settle(30 * time.Second)
				if len(w.records) == 0 {
					t.Errorf("no cluster was formed%s", w.states())
				}
			})
		})
	}
}

// follow gives the node another peers list, if the list contains it.
func (n *node) follow(list []Peer) {
	if !newPlan(list, nil).lists(n.name) {
		return
	}
	n.simulation.mu.Lock()
	n.list = list
	n.simulation.mu.Unlock()
	if f := n.bootstrapper(); f != nil {
		f.SetPeers(list)
	}
}

var phonetic = []string{"alpha", "bravo", "charlie", "delta", "echo", "foxtrot", "golf", "hotel"}

var times = flag.Int("times", 1, "how many times the usual number of seeds are tried")

func seeds(n int) uint64 { return uint64(n * *times) }

// injectFaults causes faults for the given time. At most wipes nodes lose their disks.
func (w *simulation) injectFaults(d time.Duration, wipes int) {
	w.mu.Lock()
	w.net = conditions{delay: 300 * time.Millisecond, loss: 0.1, twice: 0.1}
	w.mu.Unlock()
	end := time.Now().Add(d)
	wiped := map[string]bool{}
	for time.Now().Before(end) {
		all := w.all()
		w.mu.Lock()
		n, what, power := all[w.rng.IntN(len(all))], w.rng.IntN(12), w.rng.IntN(2) == 0
		steps, pause := 1+w.rng.IntN(12), time.Duration(w.rng.Int64N(int64(600*time.Millisecond)))
		w.mu.Unlock()
		switch {
		case what < 5:
			n.revive()
		case what < 7: // crash while saving
			n.crashAfter(steps, power)
			n.revive()
		case what == 7:
			n.stop(power)
		case what == 8:
			w.mu.Lock()
			n.cut = !n.cut
			w.mu.Unlock()
		case what == 9 && (wiped[n.name] || len(wiped) < wipes):
			wiped[n.name] = true
			n.stop(true)
			n.wipe()
		case what == 10 && w.overrides:
			w.override(all)
		case what == 11 && w.lists != nil:
			w.mu.Lock()
			list := w.lists[w.rng.IntN(len(w.lists))]
			w.mu.Unlock()
			n.follow(list)
		}
		time.Sleep(pause)
	}
}

// override sets an override on some of the nodes, or removes it.
func (w *simulation) override(all []*node) {
	w.mu.Lock()
	var chosen []string
	for _, i := range w.rng.Perm(len(all))[:len(all)/2+1] {
		chosen = append(chosen, all[i].name)
	}
	if w.rng.IntN(3) == 0 {
		chosen = nil
	}
	var changed []*node
	for _, n := range all {
		if (chosen == nil || slices.Contains(chosen, n.name)) && w.rng.IntN(8) > 0 {
			n.override = chosen
			changed = append(changed, n)
		}
	}
	w.mu.Unlock()
	for _, n := range changed {
		n.stop(false)
		n.start()
	}
}

// crashAfter kills the node during one of its next operations on disk, or cuts its power.
func (n *node) crashAfter(steps int, power bool) {
	w := n.simulation
	w.mu.Lock()
	defer w.mu.Unlock()
	d := n.disk
	d.OnOp(func(op memdisk.Op) error {
		w.mu.Lock()
		steps--
		now := steps == 0
		w.mu.Unlock()
		if now && power {
			d.Crash(w.newRand())
		} else if now {
			d.Kill()
		}
		return nil
	})
}

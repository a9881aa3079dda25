package notify

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/kith-go/kith/internal/raft/state"
)

func woken(c <-chan uint64) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestNotifierSubscribe(t *testing.T) {
	var h Notifier
	all, stopAll := h.Subscribe("")
	a, stopA := h.Subscribe("a/")
	a2, stopA2 := h.Subscribe("a/")
	b, stopB := h.Subscribe("b")
	h.Notify([]state.Change{{Name: "a/1"}, {Name: "a/2"}})
	if !woken(all) || !woken(a) || !woken(a2) || woken(b) {
		t.Error("a/1 must notify the prefixes \"\" and a/, not b")
	}
	if woken(a) {
		t.Error("two changes together are one notification")
	}
	stopA()
	stopA() // has no effect
	h.Notify([]state.Change{{Name: "a/3"}, {Name: "b"}})
	if woken(a) || !woken(a2) || !woken(b) {
		t.Error("only the remaining subscribers must be notified")
	}
	h.WakeAll()
	if !woken(all) || !woken(a2) || !woken(b) {
		t.Error("WakeAll must notify all subscribers")
	}
	stopAll()
	stopA2()
	stopB()
	h.Notify([]state.Change{{Name: "x"}})
	if len(h.subscribers) != 0 || len(h.lengths) != 0 {
		t.Errorf("not removed: %v %v", h.subscribers, h.lengths)
	}
}

// Listeners are called once after several changes of exactly their name, and may use the notifier.
func TestNotifierListen(t *testing.T) {
	var h Notifier
	calls := map[string]int{}
	var stops []func()
	listen := func(name string) {
		stops = append(stops, h.Listen(name, func() {
			calls[name]++
			h.Listen("other", func() {})()
		}))
	}
	listen("a")
	listen("a")
	listen("ab")
	check := func(what string, a, ab int) {
		t.Helper()
		if calls["a"] != a || calls["ab"] != ab {
			t.Errorf("%s: a was called %d times, ab %d times; want %d and %d", what, calls["a"], calls["ab"], a, ab)
		}
		clear(calls)
	}
	h.Notify([]state.Change{{Name: "a"}, {Name: "x"}, {Name: "a"}})
	check("two changes of a", 2, 0)
	h.Notify([]state.Change{{Name: "ab"}, {Name: "abc"}, {Name: ""}})
	check("one of ab", 0, 1)
	h.WakeAll()
	check("another state", 2, 1)
	stops[0]()
	stops[0]() // has no effect
	h.Notify([]state.Change{{Name: "a"}, {Name: "ab"}})
	check("one has stopped", 1, 1)
	stops[1]()
	stops[2]()
	h.Notify([]state.Change{{Name: "a"}, {Name: "ab"}})
	h.WakeAll()
	check("all have stopped", 0, 0)
	if len(h.subscribers) != 0 {
		t.Errorf("not removed: %v", h.subscribers)
	}
}

func TestNotifierConcurrentNotify(t *testing.T) {
	var h Notifier
	var calls atomic.Int64
	defer h.Listen("a", func() { calls.Add(1) })()
	var two sync.WaitGroup
	two.Go(func() {
		for range 1000 {
			h.Notify([]state.Change{{Name: "a"}})
		}
	})
	two.Go(func() {
		for range 1000 {
			h.WakeAll()
		}
	})
	two.Wait()
	if n := calls.Load(); n != 2000 {
		t.Errorf("called %d times, want 2000", n)
	}
}

func TestCancelKeepsOrder(t *testing.T) {
	var n Notifier
	var cancels []func()
	var want, got []int
	listen := func() {
		i := len(cancels)
		cancels, want = append(cancels, n.Listen("a", func() { got = append(got, i) })), append(want, i)
	}
	for range 4 {
		listen()
	}

	for _, gone := range []int{3, 0, 2, 4, 7, 1} { // at the end, at the start and between
		cancels[gone]()
		want, got = slices.DeleteFunc(want, func(i int) bool { return i == gone }), nil
		listen()

		if n.Notify([]state.Change{{Name: "a"}}); !slices.Equal(got, want) {
			t.Fatalf("without %d: called %v, want %v", gone, got, want)
		}
	}
}

// TestRemovalNeedsOnlyNeighbours: no search could find b, because both ends are cut off.
func TestRemovalNeedsOnlyNeighbours(t *testing.T) {
	var first, a, b, c, last subscriber
	list := subscriberList{}.with(&first).with(&a).with(&b).with(&c).with(&last)
	first.next, last.previous = nil, nil

	if list.without(&b) != list || a.next != &c || c.previous != &a {
		t.Error("the subscriber was not removed")
	}
}

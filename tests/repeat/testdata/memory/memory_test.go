// Package memory checks that neither addresses nor the garbage collector change a seeded run. The
// other tests depend on them only in rare seeds. Run it with -twice.
package memory

import (
	"flag"
	"maps"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"
	"weak"
)

// The flags of every suite. The runtime has the seed.
var _, _, _ = flag.Int("memory.from", 0, ""), flag.Int("memory.seeds", 0, ""), flag.Bool("memory.log", false, "")

// second is true in the second run of -twice, which uses its memory differently.
var second = os.Getenv("GOGC") != "400"

var garbage []byte

// pair returns two new values. The second run allocates them in the other order.
func pair[T any](allocate func() T) (a, b T) {
	if a, b = allocate(), allocate(); second {
		return b, a
	}
	return a, b
}

func newChannel() chan int { return make(chan int) }

func TestMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for range 16 {
			t.Log("one channel in two cases:", selectSameChannel())
			t.Log("timers of one instant:", selectTimers())
		}
		t.Log("addresses as keys:", rangeOverAddresses())
		t.Log("weak pointer is alive:", weakPointerSurvives())
	})
}

func selectSameChannel() int {
	a, b := pair(newChannel)
	time.AfterFunc(time.Second, func() { close(a) })
	select {
	case <-a:
		return 0
	case <-a:
		return 1
	case <-b:
		return 2
	}
}

func selectTimers() int {
	a, b := pair(func() <-chan time.Time { return time.After(time.Second) })
	select {
	case <-a:
		return 0
	case <-b:
		return 1
	}
}

func rangeOverAddresses() []int {
	m := make(map[chan int]int)
	for i := range 16 {
		a, b := pair(newChannel)
		m[a], m[b] = i, -i
	}
	return slices.Collect(maps.Values(m))
}

func weakPointerSurvives() bool {
	p := weak.Make(new([64]byte))
	for i := 0; second && i < 256; i++ {
		garbage = make([]byte, 1<<20)
	}
	return p.Value() != nil
}

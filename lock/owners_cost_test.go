package lock_test

import (
	"testing"
	"testing/synctest"

	"github.com/kith-go/kith/lock"
)

func TestOwnersDoesNotCopyWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const callers = 100
		_, all := nodes(t, 1)
		l := all[0].Lock("l", lock.Data([]byte("each copy allocates")))
		for range callers {
			go l.Acquire(t.Context())
		}
		synctest.Wait()

		if n := testing.AllocsPerRun(20, func() { must(l.Owners(t.Context())) }); n > callers/2 {
			t.Errorf("%v allocations with %d callers", n, callers)
		}
	})
}

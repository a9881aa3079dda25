package api_test

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/tests/sim"
)

// The time for which a lock is held begins with the grant, not with the wait.
func TestHeldExcludesWait(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		first, err := c.Node("alpha").Lock("backup").Acquire(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(2*time.Minute, func() { first.Release(t.Context()) })
		if _, err := c.Node("bravo").Lock("backup").Acquire(t.Context()); err != nil {
			t.Fatal(err)
		}

		time.Sleep(5 * time.Second)
		charlie := c.Node("charlie")
		if _, err := charlie.KV().Set(t.Context(), "tick", nil); err != nil { // Explain counts up to the last change
			t.Fatal(err)
		}
		check := func(source string, held, age time.Duration) {
			if held.Round(time.Second) != 5*time.Second || age.Round(time.Second) != 125*time.Second {
				t.Errorf("%s: held for %v, in the queue for %v", source, held, age)
			}
		}

		e, err := charlie.Lock("backup").Explain(t.Context())
		if err != nil || !strings.Contains(e.String(), "held for 5") {
			t.Fatalf("got %v, %v", e, err)
		}
		check("Explain", e.Holders[0].Held, e.Holders[0].Age)

		_, err = charlie.Lock("backup").TryAcquire(t.Context())
		refused, ok := errors.AsType[*lock.HeldError](err)
		if !ok || !strings.Contains(refused.Error(), "held for 5") {
			t.Fatalf("got %v", err)
		}
		check("HeldError", refused.Holder.Held, refused.Holder.Age)

		var q client.Queue
		if err := json.Unmarshal(sim.AskAPI(t, charlie, "/locks/backup?explain=true").Body.Bytes(), &q); err != nil || len(q.Slots) != 1 {
			t.Fatalf("got %+v, %v", q, err)
		}
		check("the API", time.Duration(q.Slots[0].Held), time.Duration(q.Slots[0].Age))
	})
}

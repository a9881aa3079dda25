package live

import (
	"log/slog"
	"testing"
	"time"

	"github.com/kith-go/kith/kithtest"
)

// A watch is rarely slower than a read, so the test plays the follower.
func TestSyncWaitsForTheRing(t *testing.T) {
	kithtest.Virtual(t, 1, kithtest.Options{Logger: slog.New(slog.DiscardHandler)}, func(t *testing.T, c *kithtest.Cluster) {
		f := &feed{node: c.Node("alpha"), key: "live/shop"}
		latest, err := f.node.KV().Set(t.Context(), f.key, nil)
		if err != nil {
			t.Fatal(err)
		}

		r := newRing("cluster", latest-1, time.Time{})
		f.update(r, latest-1)
		if _, err := f.sync(t.Context()); err != errBehind {
			t.Errorf("with a ring that is behind: got %v, want %v", err, errBehind)
		}

		time.AfterFunc(time.Second, func() { f.update(r, latest) })
		if got, err := f.sync(t.Context()); got != r || err != nil {
			t.Errorf("with a ring that catches up: got %v", err)
		}
	})
}

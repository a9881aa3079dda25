package gocron_test

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith/kithtest"
)

// One replica runs the job each minute, while leaders are cut off, return, stop and crash.
func TestElector(t *testing.T) {
	opts := kithtest.Options{Logger: slog.New(slog.DiscardHandler)}
	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		var schedulers sync.WaitGroup
		defer schedulers.Wait()

		runs := make(chan string, 100)
		stop := make(map[string]context.CancelFunc)
		for _, node := range c.Nodes() {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			stop[node.Name()] = cancel
			schedulers.Go(func() { _ = schedule(ctx, node, func() { runs <- node.Name() }) })
		}

		// runner waits until just after the next full minute, and returns the replica that ran the job.
		runner := func(not ...string) string {
			t.Helper()
			time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute + time.Second)))
			if len(runs) != 1 {
				t.Fatalf("the job has run %d times", len(runs))
			}

			name := <-runs
			if slices.Contains(not, name) {
				t.Fatalf("%s has run the job", name)
			}
			return name
		}

		first := runner()
		c.Partition([]string{first})
		second := runner(first)

		c.Heal()
		stop[second]()
		third := runner(second)

		c.Kill(third)
		runner(second, third) // by now the first one has led again
	})
}

package harness

import (
	"cmp"
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/ticker"
)

// Arrivals is an open loop: operations start at random times, whether or not earlier ones have ended.
type Arrivals struct {
	Rate           float64 // operations per second, on average
	Seed           uint64  // determines the times
	Warmup, Window time.Duration
}

// Run calls do concurrently, with the number of the operation, and blocks until all have ended.
// Latency counts from the planned start. Run fails if an operation does.
func (a Arrivals) Run(ctx context.Context, do func(ctx context.Context, i int) error) (*Sample, error) {
	timer := ticker.NewTimer(ctx)
	defer timer.Close()
	ctx, cancel := context.WithTimeout(ctx, a.Warmup+a.Window+DrainTimeout)
	defer cancel()

	var (
		calls  sync.WaitGroup
		mu     sync.Mutex // guards the variables below
		sample = &Sample{Elapsed: a.Window}
		failed error
	)
	random, began := rand.New(rand.NewPCG(a.Seed, 0)), time.Now()
	for i, at := 0, time.Duration(0); at < a.Warmup+a.Window && timer.SleepUntil(began.Add(at)); i++ {
		planned, counts := began.Add(at), at >= a.Warmup
		at += time.Duration(random.ExpFloat64() / a.Rate * float64(time.Second))

		calls.Go(func() {
			err := do(ctx, i)
			took := time.Since(planned)

			mu.Lock()
			defer mu.Unlock()
			if failed = cmp.Or(failed, err); counts {
				sample.Latency.Add(took, 1)
			}
		})
	}
	calls.Wait()
	return sample, cmp.Or(failed, ctx.Err())
}

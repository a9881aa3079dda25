package programs

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/shard"
)

// No shard can load while the database is down, and a failing health check kills the workers in turn.
// The shards are sound, so none may be quarantined, and all must serve soon after the outage.
func TestShardsAfterDatabaseOutage(t *testing.T) {
	const count = 12
	run(t, func(p *program) {
		var down atomic.Bool
		serve := func(name string) {
			p.serveShards(name, count, func(context.Context, *shard.Set, *shard.Shard) error {
				time.Sleep(time.Second)
				if down.Load() {
					return errors.New("the database is down")
				}
				return nil
			})
		}
		workers := []string{"bravo", "charlie"}
		for _, name := range workers {
			serve(name)
		}
		time.Sleep(10 * time.Second)

		set := p.Node("alpha").Shards("users", count)
		down.Store(true)
		for i := range 10 {
			name := workers[i%len(workers)]
			p.Kill(name)
			p.restart(name)
			serve(name)
			time.Sleep(4 * time.Second)

			status, err := set.Status()
			p.must(err)
			for _, info := range status.Shards {
				if info.Quarantine != "" {
					p.must(fmt.Errorf("shard %d is quarantined: %s", info.Index, info.Quarantine))
				}
			}
		}
		down.Store(false)

		// The times of these calls are not recorded, because the pause after a failed load is random.
		ctx, cancel := context.WithTimeout(p.t.Context(), 10*time.Second)
		defer cancel()
		for index := range count {
			_, err := set.At(index).Call(ctx, "get", nil)
			p.check(err)
		}
	})
}

package programs

import (
	"context"
	"testing"
	"time"
)

// A node restarts without a majority. It uses a default while it has no copy of a setting, so its
// first read may fail, but must not wait for other nodes.
func TestStaleReadsAfterRestartWithoutMajority(t *testing.T) {
	run(t, func(p *program) {
		read := func(ctx context.Context, _ int) error {
			_, err := p.Node("bravo").KV().Stale().Get(ctx, "key/0")
			return err
		}
		p.call(0, time.Second, p.write(100))
		time.Sleep(time.Second)
		p.call(1, time.Second, p.write(100)) // stores that the first write is committed
		time.Sleep(time.Second)

		p.Kill("bravo")
		p.Partition([]string{"bravo"})
		p.started = append(p.started, p.Restart("bravo"))
		p.call(0, 50*time.Millisecond, func(ctx context.Context, caller int) error {
			_ = read(ctx, caller)
			return ctx.Err()
		})
		time.Sleep(time.Second)
		p.call(0, 50*time.Millisecond, read)

		p.Heal()
		p.must(p.Node("bravo").Ready(p.t.Context()))
	})
}

package programs

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/kith-go/kith/shard"
)

// A shard fills the memory of each owner, which stalls, gives up its session, and is then killed.
func TestShardStallsAndKillsItsOwners(t *testing.T) {
	const count = 2
	run(t, func(p *program) {
		busy, ok := any(p).(interface{ SetSchedulingDelay(string, time.Duration) })
		if !ok {
			p.t.Fatal("releases before 0.7.0 cannot simulate a busy node")
		}

		serve := func(name string) {
			p.serveShards(name, count, func(context.Context, *shard.Set, *shard.Shard) error { return nil })
		}
		for _, name := range []string{"a", "b", "c"} {
			p.observe(name)
			serve(name)
		}

		for range 10 {
			time.Sleep(2 * time.Second)
			status, err := p.Node("alpha").Shards("users", count).Status()
			p.must(err)

			if info := status.Shards[0]; info.Quarantine != "" {
				p.check(nil)
				return
			} else if info.Owner != "" {
				busy.SetSchedulingDelay(info.Owner, 5*time.Second)
				time.Sleep(8 * time.Second)
				p.Kill(info.Owner)
				p.Heal()
				p.restart(info.Owner)
				serve(info.Owner)
			}
		}
		p.check(errors.New("the shard is not quarantined"))
	})
}

package programs

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/kithtest/memdisk"
	"github.com/kith-go/kith/kithtest/memnet"
)

// slowDisk makes each fsync of a node's log take so long.
func (p *program) slowDisk(name string, d time.Duration) {
	p.Disk(name).OnOp(func(op memdisk.Op) error {
		if op.Kind == memdisk.Sync && strings.HasSuffix(op.Path, ".wal") {
			time.Sleep(d)
		}
		return nil
	})
}

// writeEachSecond makes n small writes.
func (p *program) writeEachSecond(n int) {
	for range n {
		p.call(0, 10*time.Second, p.write(100))
		time.Sleep(time.Second)
	}
}

// One of five voters has a slow disk, and the Raft leader loses power. A third node keeps its lock.
func TestHolderOutlivesLeaderBesideSlowDisk(t *testing.T) {
	run(t, func(p *program) {
		for _, name := range []string{"delta", "echo"} {
			p.started = append(p.started, p.Add(name))
			p.must(p.Node(name).Ready(p.t.Context()))
		}
		held, err := p.Node("charlie").Lock("job").Acquire(p.t.Context())
		p.must(err)
		time.Sleep(5 * time.Second) // the new nodes get their votes

		p.slowDisk("echo", 400*time.Millisecond)
		p.writeEachSecond(8)
		p.PowerOff("alpha")
		time.Sleep(8 * time.Second)
		p.check(context.Cause(held.Context()))

		p.slowDisk("echo", 0)
		p.restart("alpha")
	})
}

// The Raft leader restarts. bravo has the fastest disk, but runs in another region.
func TestReadersAfterRestartBesideDistantVoter(t *testing.T) {
	run(t, func(p *program) {
		far := memnet.Conditions{Delay: 80 * time.Millisecond}
		for _, name := range []string{"alpha", "charlie"} {
			p.Network().SetPath(p.Addr(name), p.Addr("bravo"), far)
			p.Network().SetPath(p.Addr("bravo"), p.Addr(name), far)
			p.slowDisk(name, 60*time.Millisecond)
		}

		stop := p.pool(1, 10*time.Second, p.write(100))
		time.Sleep(3 * time.Second)
		p.leave("alpha")
		p.restart("alpha")
		stop()
		time.Sleep(3 * time.Second)

		p.forget()
		for range 20 {
			p.call(0, 10*time.Second, func(ctx context.Context, _ int) error {
				_, err := p.Node("charlie").KV().Get(ctx, "key/0")
				return err
			})
		}
	})
}

package programs

import (
	"context"
	"fmt"
	"runtime/debug"
	"testing"
	"time"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/kithtest/memdisk"
	"github.com/kith-go/kith/kithtest/memnet"
)

// write sets a key for each caller, through charlie.
func (p *program) write(size int) operation {
	keys, value := p.Node("charlie").KV(), make([]byte, size)
	return func(ctx context.Context, caller int) error {
		_, err := keys.Set(ctx, fmt.Sprint("key/", caller), value)
		return err
	}
}

func TestWritersAfterOutage(t *testing.T) {
	run(t, func(p *program) {
		p.Network().SetDefault(memnet.Conditions{Delay: time.Millisecond, Bandwidth: 500_000})
		defer p.pool(20, 2*time.Second, p.write(8<<10))()

		time.Sleep(3 * time.Second)
		p.cutOff("charlie", 3*time.Second)
		time.Sleep(25 * time.Second)
		p.forget()
		time.Sleep(5 * time.Second)
	})
}

func TestWritersOnSlowDisks(t *testing.T) {
	run(t, func(p *program) {
		for _, node := range p.Nodes() {
			p.Disk(node.Name()).OnOp(func(op memdisk.Op) error {
				if op.Kind == memdisk.Sync {
					time.Sleep(50 * time.Millisecond)
				}
				return nil
			})
		}

		defer p.pool(64, time.Minute, p.write(2<<10))()
		time.Sleep(5 * time.Second)
	})
}

func TestWritersInRollOut(t *testing.T) {
	run(t, func(p *program) {
		defer p.pool(4, 5*time.Second, p.write(100))()
		p.rollOut(func(string) {})
	})
}

func TestBurstOfWrites(t *testing.T) {
	run(t, func(p *program) { p.burst(5000, 10*time.Second, p.write(100)) })
}

func TestBurstWithMemoryLimit(t *testing.T) {
	unlimited := debug.SetMemoryLimit(128 << 20)
	run(t, func(p *program) {
		debug.SetMemoryLimit(unlimited) // the nodes have seen it, and this process holds all three
		p.cutOff("charlie", time.Second)
		p.burst(100, time.Minute, p.write(200<<10))
	})
}

func TestContendedLock(t *testing.T) {
	run(t, func(p *program) {
		nodes := p.Nodes()
		defer p.pool(9, 5*time.Second, func(ctx context.Context, caller int) error {
			held, err := nodes[caller%len(nodes)].Lock("job").Acquire(ctx)
			if err != nil {
				return err
			}
			time.Sleep(5 * time.Millisecond)
			return held.Release(ctx)
		})()
		time.Sleep(3 * time.Second)
	})
}

func TestClientInOutage(t *testing.T) {
	run(t, func(p *program) {
		c := p.client("charlie")
		p.cutOff("charlie", 4200*time.Millisecond)
		p.burst(600, 8*time.Second, func(ctx context.Context, caller int) error {
			_, err := c.Set(ctx, fmt.Sprint("key/", caller), []byte("value"), client.WriteOptions{})
			return err
		})
	})
}

package programs

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport"
)

// work returns a handler that takes so long.
func work(d time.Duration) transport.Handler {
	return func(context.Context, transport.Message) (transport.Message, error) {
		time.Sleep(d)
		return transport.Message{}, nil
	}
}

// ask calls the function "work" from charlie.
func (p *program) ask(ctx context.Context, caller int) error {
	_, err := p.Node("charlie").Call(ctx, "work", []byte{byte(caller)})
	return err
}

func TestCallersAfterStall(t *testing.T) {
	run(t, func(p *program) {
		stalled := time.Now().Add(3 * time.Second)
		p.must(p.Node("bravo").Handle("work", func(ctx context.Context, m transport.Message) (transport.Message, error) {
			time.Sleep(time.Until(stalled))
			return work(50*time.Millisecond)(ctx, m)
		}, transport.Concurrency(4)))

		defer p.pool(24, time.Second, p.ask)()
		time.Sleep(15 * time.Second)
		p.forget()
		time.Sleep(10 * time.Second)
	})
}

func TestCallersInRollOut(t *testing.T) {
	run(t, func(p *program) {
		serve := func(name string) { p.must(p.Node(name).Handle("work", work(30*time.Millisecond))) }
		serve("alpha")
		serve("bravo")

		defer p.pool(8, 5*time.Second, p.ask)()
		p.rollOut(serve)
	})
}

func TestSerialHandler(t *testing.T) {
	run(t, func(p *program) {
		var latest byte
		p.must(p.Node("bravo").Handle("work", func(ctx context.Context, m transport.Message) (transport.Message, error) {
			if m.Body[0] < latest {
				return m, fmt.Errorf("request %d runs after request %d", m.Body[0], latest)
			}
			latest = m.Body[0]
			return work(100*time.Millisecond)(ctx, m)
		}, transport.Concurrency(1)))
		p.must(p.ask(p.t.Context(), 0))

		p.burst(20, time.Minute, func(ctx context.Context, caller int) error {
			time.Sleep(time.Duration(caller) * time.Millisecond)
			if caller != 5 {
				return p.ask(ctx, caller)
			}

			hasty, cancel := context.WithTimeout(ctx, 400*time.Millisecond)
			defer cancel()
			p.ask(hasty, caller)
			return nil
		})
	})
}

// serveShards makes a node a worker whose shards call load before they serve.
func (p *program) serveShards(name string, count int, load func(context.Context, *shard.Set, *shard.Shard) error) {
	set := p.Node(name).Shards("users", count)
	go set.Run(p.t.Context(), func(ctx context.Context, s *shard.Shard) error {
		if err := load(ctx, set, s); err != nil {
			return err
		}
		s.Handle(work(10 * time.Millisecond))
		<-s.Draining()
		return nil
	})
}

// askShards calls the shard of each caller from a node.
func (p *program) askShards(name string, count int) operation {
	set := p.Node(name).Shards("users", count)
	return func(ctx context.Context, caller int) error {
		_, err := set.Call(ctx, fmt.Sprint("user/", caller), nil)
		return err
	}
}

func TestShardsInRollOut(t *testing.T) {
	const count = 16
	run(t, func(p *program) {
		serve := func(name string) {
			p.serveShards(name, count, func(context.Context, *shard.Set, *shard.Shard) error { return nil })
		}
		for _, node := range p.Nodes() {
			serve(node.Name())
		}
		time.Sleep(10 * time.Second)

		defer p.pool(16, 10*time.Second, p.askShards("charlie", count))()
		p.rollOut(serve)
	})
}

func TestTakeoverOfDependentShards(t *testing.T) {
	const count, common = 128, "prices"
	run(t, func(p *program) {
		for _, name := range []string{"bravo", "charlie"} {
			p.serveShards(name, count, func(ctx context.Context, set *shard.Set, s *shard.Shard) (err error) {
				if s.Index() != set.Of(common) {
					_, err = set.Call(ctx, common, nil)
				}
				time.Sleep(time.Second)
				return err
			})
		}
		time.Sleep(time.Minute)

		reply, err := p.Node("alpha").Shards("users", count).Call(p.t.Context(), common, nil)
		p.must(err)
		p.Kill(reply.Peer)
		time.Sleep(100 * time.Millisecond)
		p.burst(count, time.Minute, p.askShards("alpha", count))
		p.restart(reply.Peer)
	})
}

package programs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/transport"
)

// handler returns a handler that ignores the message, and replies with an empty one.
func handler(fn func(context.Context) error) transport.Handler {
	return func(ctx context.Context, _ transport.Message) (transport.Message, error) {
		return transport.Message{}, fn(ctx)
	}
}

// lead runs fn on a node whenever it leads the group "app".
func (p *program) lead(name string, fn func(leading context.Context, node *kith.Node)) {
	node := p.Node(name)
	go node.Group("app").Lead(p.t.Context(), 1, func(ctx context.Context) error {
		fn(ctx, node)
		return nil
	})
}

// succeed waits until charlie leads the group "app".
func (p *program) succeed(ctx context.Context) error {
	member, err := p.Node("charlie").Group("app").Join(ctx)
	if err != nil {
		return err
	}
	return member.Wait(ctx, 1)
}

// longPoll makes charlie wait in a handler of a node, until either context ends.
func (p *program) longPoll(ctx context.Context, node *kith.Node) {
	node.Handle("poll", handler(func(request context.Context) error {
		select {
		case <-ctx.Done():
		case <-request.Done():
		}
		return nil
	}))

	go func() {
		waiting, cancel := context.WithTimeout(p.t.Context(), 10*time.Second)
		defer cancel()
		p.Node("charlie").Request(waiting, node.Name(), "poll", nil)
	}()
}

// The leader takes orders, and stores each under its fence. Callers repeat only what was not done.
func TestLeaderServesInRollOut(t *testing.T) {
	run(t, func(p *program) {
		serve := func(name string) {
			p.lead(name, func(leading context.Context, node *kith.Node) {
				node.Handle("order", handler(func(context.Context) error {
					time.Sleep(150 * time.Millisecond)
					_, err := node.KV().Set(leading, "order", nil, kv.IfHeld(group.MemberOf(leading)))
					return err
				}))
				<-leading.Done()
			})
		}
		p.deploy(serve)

		defer p.pool(4, 10*time.Second, func(ctx context.Context, _ int) error {
			for {
				_, err := p.Node("charlie").Call(ctx, "order", nil)
				if err == nil || ctx.Err() != nil || kith.OutcomeOf(err) != kith.NotDone {
					return err
				}
				time.Sleep(20 * time.Millisecond)
			}
		})()
		p.rollOut(serve)
	})
}

// An idle leader passes the role on at once.
func TestLeaderLeaves(t *testing.T) {
	run(t, func(p *program) {
		p.lead("bravo", func(leading context.Context, _ *kith.Node) { <-leading.Done() })
		time.Sleep(time.Second)

		p.takeover(func() { p.leave("bravo") }, p.succeed)
		p.restart("bravo")
	})
}

// The leader needs most of the DrainTimeout to save its work, and a follower waits in its handler.
func TestLeaderSavesBesideLongPoll(t *testing.T) {
	run(t, func(p *program) {
		saved := make(chan error, 1)
		p.lead("bravo", func(leading context.Context, node *kith.Node) {
			p.longPoll(leading, node)
			<-leading.Done()

			time.Sleep(node.DrainTimeout() * 7 / 10)
			_, err := node.KV().Set(context.WithoutCancel(leading), "checkpoint", nil, kv.IfHeld(group.MemberOf(leading)))
			saved <- err
		})
		time.Sleep(time.Second)

		p.takeover(func() { p.leave("bravo") }, p.succeed)
		p.check(<-saved)
		p.restart("bravo")
	})
}

// The same leader, in a program that passes the context of its signal handler to Leave.
func TestLeaderSavesAfterSignal(t *testing.T) {
	run(t, func(p *program) {
		saved := make(chan error, 1)
		p.lead("bravo", func(leading context.Context, node *kith.Node) {
			p.longPoll(leading, node)
			<-leading.Done()

			time.Sleep(700 * time.Millisecond)
			_, err := node.KV().Set(context.WithoutCancel(leading), "checkpoint", nil, kv.IfHeld(group.MemberOf(leading)))
			saved <- err
		})
		time.Sleep(time.Second)

		signaled, cancel := context.WithCancel(p.t.Context())
		cancel()
		p.timeStop(func() { p.Node("bravo").Leave(signaled) })
		p.check(<-saved)
		p.restart("bravo")
	})
}

// Loops send a notice to each live member, one after the other. A node that leaves for a long time
// must not keep the notices from the others.
func TestNoticesWhileNodeLeaves(t *testing.T) {
	run(t, func(p *program) {
		p.deploy(func(name string) { p.must(p.Node(name).Handle("notice", work(0))) })

		sender := p.Node("charlie")
		stop := p.pool(20, 10*time.Second, func(ctx context.Context, _ int) error {
			for _, member := range sender.Members() {
				if member.Status == membership.StatusAlive {
					sender.Send(ctx, member.Name, "notice", nil)
				}
			}
			return ctx.Err()
		})

		time.Sleep(200 * time.Millisecond)
		p.leave("alpha")
		stop()
		p.restart("alpha")
	})
}

// A handler passes its job on, and gets reports of the progress while its node leaves.
func TestProgressReportsInRollOut(t *testing.T) {
	run(t, func(p *program) {
		worker := p.Node("charlie")
		p.must(worker.Handle("job", func(ctx context.Context, m transport.Message) (transport.Message, error) {
			for range 4 {
				time.Sleep(60 * time.Millisecond)
				worker.Send(ctx, m.Peer, "progress", nil)
			}
			return transport.Message{}, nil
		}))

		serve := func(name string) {
			node := p.Node(name)
			p.must(node.Handle("progress", work(0)))
			p.must(node.Handle("work", handler(func(ctx context.Context) error {
				_, err := node.Request(ctx, "charlie", "job", nil)
				return err
			})))
		}
		serve("alpha")
		serve("bravo")

		defer p.pool(4, 5*time.Second, p.ask)()
		p.rollOut(serve)
	})
}

// A stream of one-way messages must not keep a node from leaving.
func TestSendersInRollOut(t *testing.T) {
	run(t, func(p *program) {
		serve := func(name string) { p.must(p.Node(name).Handle("sample", work(50*time.Millisecond))) }
		p.deploy(serve)

		// The times of these calls are not recorded, because Send waits for a node that is down.
		sending, stop := context.WithCancel(p.t.Context())
		defer stop()
		for _, name := range []string{"alpha", "bravo"} {
			go func() {
				for ; sending.Err() == nil; time.Sleep(20 * time.Millisecond) {
					p.Node("charlie").Send(sending, name, "sample", nil)
				}
			}()
		}
		p.rollOut(serve)
		p.check(p.Node("charlie").Send(sending, "bravo", "sample", nil))
	})
}

// The program ends with Close while a handler works under a lock, and has to undo its step.
func TestCloseWhileHandlerCleansUp(t *testing.T) {
	run(t, func(p *program) {
		node := p.Node("bravo")
		var working atomic.Bool
		p.must(node.Handle("work", handler(func(ctx context.Context) error {
			held, err := node.Lock("job").Acquire(ctx)
			if err != nil {
				return err
			}
			defer held.Release(context.WithoutCancel(ctx))

			working.Store(true)
			defer working.Store(false)
			<-ctx.Done()
			time.Sleep(150 * time.Millisecond)
			return ctx.Err()
		})))
		go p.ask(p.t.Context(), 0)
		p.Await("the handler has the lock", working.Load)

		p.takeover(func() { p.must(node.Close()) }, func(ctx context.Context) error {
			if err := p.standBy(ctx); err != nil || !working.Load() {
				return err
			}
			return errors.New("the lock has passed on while the handler works")
		})
		p.restart("bravo")
	})
}

// A handler that returns at once when its context ends must not delay the takeover.
func TestCloseBesideLongPoll(t *testing.T) {
	run(t, func(p *program) {
		p.hold("bravo")
		p.longPoll(p.t.Context(), p.Node("bravo"))
		time.Sleep(time.Second)

		p.takeover(func() { p.must(p.Node("bravo").Close()) }, p.standBy)
		p.restart("bravo")
	})
}

// sendOrders sends one-way messages to bravo, which restarts meanwhile. Its handler calls store, which
// sets a key. The sender repeats a message until Send succeeds, so only the few that are under way at
// the stop or the start may be lost.
func (p *program) sendOrders(store func(ctx context.Context, node *kith.Node, key string) error) {
	serve := func() {
		node := p.Node("bravo")
		p.must(node.Handle("order", func(ctx context.Context, m transport.Message) (transport.Message, error) {
			return transport.Message{}, store(ctx, node, string(m.Body))
		}))
	}
	serve()

	var sent []string
	stop := p.pool(1, time.Minute, func(ctx context.Context, _ int) error {
		key := fmt.Sprint("order/", len(sent))
		for p.Node("charlie").Send(ctx, "bravo", "order", []byte(key)) != nil && ctx.Err() == nil {
			time.Sleep(20 * time.Millisecond)
		}
		sent = append(sent, key)
		return ctx.Err()
	})
	time.Sleep(time.Second)
	p.leave("bravo")
	p.started = append(p.started, p.Restart("bravo"))
	serve()
	time.Sleep(3 * time.Second)
	stop()

	time.Sleep(time.Second)
	lost := slices.DeleteFunc(sent, func(key string) bool {
		_, err := p.Node("charlie").KV().Get(p.t.Context(), key)
		return err == nil
	})
	if len(lost) > 3 {
		p.check(fmt.Errorf("%d orders are lost, starting with %s", len(lost), lost[0]))
	}
}

func setKey(ctx context.Context, node *kith.Node, key string) error {
	_, err := node.KV().Set(ctx, key, nil)
	return err
}

func TestSentOrdersAreStored(t *testing.T) {
	run(t, func(p *program) { p.sendOrders(setKey) })
}

func TestSentOrdersAreStoredUnderLocks(t *testing.T) {
	run(t, func(p *program) {
		p.sendOrders(func(ctx context.Context, node *kith.Node, key string) error {
			held, err := node.Lock(key).Acquire(ctx)
			if err != nil {
				return err
			}
			defer held.Release(ctx)
			return setKey(ctx, node, key)
		})
	})
}

// consume sends one-way messages to a consumer on bravo, and reports how many are lost. stop must end
// the consumer and make bravo leave.
func (p *program) consume(stop func(endConsumer func())) {
	consuming, endConsumer := context.WithCancel(p.t.Context())
	defer endConsumer()
	p.must(p.Node("bravo").Handle("order", handler(func(context.Context) error {
		if consuming.Err() == nil {
			p.note(func(r *report) { r.Lost-- })
		}
		return consuming.Err()
	})))

	stopSending := p.pool(1, time.Minute, func(ctx context.Context, _ int) error {
		if p.Node("charlie").Send(ctx, "bravo", "order", nil, transport.FailFast()) == nil {
			p.note(func(r *report) { r.Lost++ })
		}
		return nil
	})
	time.Sleep(time.Second)
	stop(endConsumer)
	stopSending()
	p.restart("bravo")
}

func TestConsumerEndsAfterLeave(t *testing.T) {
	run(t, func(p *program) {
		p.consume(func(endConsumer func()) {
			p.leave("bravo")
			endConsumer()
		})
	})
}

// This is the order of the manuals up to 0.8.0.
func TestConsumerEndsBeforeLeave(t *testing.T) {
	run(t, func(p *program) {
		p.consume(func(endConsumer func()) {
			endConsumer()
			p.leave("bravo")
		})
	})
}

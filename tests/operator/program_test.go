package operator_test

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/tests/check"
)

const (
	lockName    = "db"
	callTimeout = 3 * time.Second
)

// program is the application in the process of a node. It records what the node answers.
type program struct {
	*cluster
	id   int // of its client in the history
	name string
	seed uint64
	node *kith.Node
}

func (c *cluster) newProgram(name string, seed uint64) *program {
	c.programs++
	return &program{cluster: c, id: c.programs, name: name, seed: seed}
}

// run uses the node until ctx ends.
func (p *program) run(ctx context.Context, node *kith.Node) {
	p.node = node

	var wg sync.WaitGroup
	for i, task := range []func(context.Context, dice){p.useKeys, p.holdLock, p.watch, p.readLocally} {
		wg.Go(func() { task(ctx, newDice(p.seed, uint64(p.id<<16+i))) })
	}
	wg.Wait()
}

// stopped records that the process is killed now.
func (p *program) stopped() {
	p.history.ClientsStopped(func(client int) bool { return client == p.id })
}

// useKeys reads and overwrites a few keys, and writes receipts, which are never overwritten.
func (p *program) useKeys(ctx context.Context, d dice) {
	for n := 0; ctx.Err() == nil; n++ {
		unique := fmt.Sprintf("%d-%d", p.id, n)
		op := check.Op{Kind: check.Get, Key: fmt.Sprint(p.prefix, "key/", d.IntN(3))}
		isReceipt := d.oneIn(3)
		switch {
		case isReceipt:
			op = check.Op{Kind: check.Set, Key: p.prefix + "receipt/" + unique, Value: unique}
		case d.oneIn(2):
			op.Kind, op.Value = check.Set, unique
		}

		call, cancel := context.WithTimeout(ctx, callTimeout)
		recorded := p.history.Call(p.id, op)
		result := check.Do(call, p.node.KV(), op)
		recorded.Return(result)
		cancel()

		if result.Err == nil {
			p.served(p.node)
			if op.Kind == check.Get {
				p.reads.Note(p.node)
			}
			if isReceipt {
				p.acknowledged(op.Key, result.Revision)
			}
		}
		sleep(ctx, d.upTo(2*time.Second))
	}
}

// holdLock competes for the lock. It holds for long, so that procedures meet a holder.
func (p *program) holdLock(ctx context.Context, d dice) {
	for ctx.Err() == nil {
		p.holdOnce(ctx, d.upTo(5*time.Second))
		sleep(ctx, d.upTo(2*time.Second))
	}
}

func (p *program) holdOnce(ctx context.Context, duration time.Duration) {
	hold := p.history.Acquire(p.id, lockName, 1)
	held, err := p.node.Lock(lockName, lock.Data([]byte(hold.Label))).Acquire(ctx)
	if err != nil {
		hold.Cancel()
		return
	}
	defer context.AfterFunc(held.Context(), hold.End)()

	if held.Context().Err() == nil && ctx.Err() == nil {
		hold.Granted(held.Token())
		p.served(p.node)
		p.granted(held.Token())
	} else {
		hold.Cancel()
		hold.Queued(held.Token())
	}

	select {
	case <-time.After(duration):
	case <-held.Context().Done():
	case <-ctx.Done():
	}

	hold.End()
	release, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if held.Release(release) == nil {
		hold.Released()
	}
}

// watch follows the keys as a mirror does, which is sometimes busy.
func (p *program) watch(ctx context.Context, d dice) {
	var after kv.Revision
	for ctx.Err() == nil {
		recorded := p.history.Watch(p.name, p.prefix, uint64(after))
		for change, err := range p.node.KV().Watch(ctx, p.prefix, after) {
			if err != nil {
				break
			}
			recorded.Receive(change)

			if change.Kind == kv.Synced && change.Revision < after {
				p.journal.violation("went back: a watch on %s has the state of revision %d after revision %d",
					p.name, change.Revision, after)
			}
			if change.Kind == kv.Synced || change.Last && !change.Existing {
				after = change.Revision
			}
			if !change.Existing && d.oneIn(8) {
				sleep(ctx, d.upTo(2*time.Second))
			}
		}
		sleep(ctx, d.upTo(time.Second))
	}
}

// readLocally checks that stale reads never go back. They may fail.
func (p *program) readLocally(ctx context.Context, d dice) {
	var last kv.Page
	for ctx.Err() == nil {
		page, err := p.node.KV().Stale().List(ctx, "", kv.Limit(1), kv.KeysOnly())
		if err == nil {
			if page.Revision < last.Revision || len(page.Entries) < len(last.Entries) {
				p.journal.violation("went back: a stale read on %s finds %d keys at revision %d, after %d at revision %d",
					p.name, len(page.Entries), page.Revision, len(last.Entries), last.Revision)
			}
			last = page
		}
		sleep(ctx, d.upTo(200*time.Millisecond))
	}
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

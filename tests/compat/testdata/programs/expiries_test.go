package programs

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/kith-go/kith/kv"
)

const offers = 100_000

// writeOffers writes keys that all expire at the time that it returns.
func (p *program) writeOffers() time.Time {
	const perTxn = 100
	keys, end := p.Node("alpha").KV(), time.Now().Add(5*time.Second)
	p.burst(offers/perTxn, 3*time.Second, func(ctx context.Context, caller int) error {
		ops := make([]kv.Op, perTxn)
		for i := range ops {
			ops[i] = kv.OpSet(fmt.Sprint("offer/", caller*perTxn+i), nil, kv.TTL(time.Until(end)))
		}
		_, err := keys.Commit(ctx, kv.Txn().Then(ops...))
		return err
	})
	return end
}

// A follower works under a lock while the offers expire, and all disks are slow.
func TestLockOnSlowDisksInExpiry(t *testing.T) {
	run(t, func(p *program) {
		end, node := p.writeOffers(), p.Node("charlie")
		for _, name := range nodeNames[:3] {
			p.slowDisk(name, 20*time.Millisecond)
		}
		time.Sleep(time.Until(end))

		p.forget()
		defer p.pool(1, 5*time.Second, func(ctx context.Context, _ int) error {
			held, err := node.Lock("job").Acquire(ctx)
			if err != nil {
				return err
			}
			_, err = node.KV().Set(ctx, "result", nil, kv.IfHeld(held))
			return errors.Join(err, held.Release(ctx))
		})()
		time.Sleep(time.Second)
	})
}

// mirrorOffers keeps a copy of the offers until that is empty. It pauses after every 100 that expire.
func mirrorOffers(ctx context.Context, keys *kv.Store, pause time.Duration) error {
	mirror, synced := make(map[string]bool), false
	for change, err := range keys.Watch(ctx, "offer/", 0) {
		if err != nil {
			return err
		}

		switch change.Kind {
		case kv.Written:
			mirror[change.Key] = true
		case kv.Expired:
			if delete(mirror, change.Key); len(mirror)%100 == 0 {
				time.Sleep(pause)
			}
		case kv.Resync:
			mirror, synced = make(map[string]bool), false
		case kv.Synced:
			synced = true
		}

		if synced && len(mirror) == 0 {
			page, err := keys.List(ctx, "offer/")
			if len(page.Entries) > 0 {
				return fmt.Errorf("the copy lacks %s", page.Entries[0].Key)
			}
			return err
		}
	}
	return fmt.Errorf("the copy still has %d offers", len(mirror))
}

// A fast watcher and two slower ones all end with the right state.
func TestWatchersInExpiry(t *testing.T) {
	run(t, func(p *program) {
		time.Sleep(time.Until(p.writeOffers()) - time.Second)
		p.forget()
		pauses := []time.Duration{0, 2 * time.Millisecond, 100 * time.Millisecond}
		p.burst(len(pauses), time.Minute, func(ctx context.Context, caller int) error {
			return mirrorOffers(ctx, p.Node("charlie").KV(), pauses[caller])
		})
	})
}

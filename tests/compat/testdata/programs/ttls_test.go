package programs

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/kith-go/kith/kv"
)

// rewrite changes a key's value, and keeps its lifetime.
func rewrite(ctx context.Context, keys *kv.Store, key string) error {
	entry, err := keys.Get(ctx, key)
	if err == nil {
		_, err = keys.Set(ctx, key, append(entry.Value, '+'), kv.TTL(entry.TTL))
	}
	return err
}

// setCart writes the key "cart", and returns the store of a node.
func (p *program) setCart(name string, ttl time.Duration) *kv.Store {
	keys := p.Node(name).KV()
	_, err := keys.Set(p.t.Context(), "cart", nil, kv.TTL(ttl))
	p.must(err)
	return keys
}

// A key that is rewritten with its remaining TTL lasts at least as long as it would have.
func TestKeyKeepsTTLInRollOut(t *testing.T) {
	run(t, func(p *program) {
		end := time.Now().Add(20 * time.Second)
		keys := p.setCart("charlie", time.Until(end))
		defer p.pool(1, 5*time.Second, func(ctx context.Context, _ int) error { return rewrite(ctx, keys, "cart") })()
		p.rollOut(func(string) {})
		time.Sleep(time.Until(end) - 100*time.Millisecond)
	})
}

// The voters restart, and do not count their outage. An observer has run all the time.
func TestKeyKeepsTTLAfterOutage(t *testing.T) {
	run(t, func(p *program) {
		p.observe("delta")
		keys := p.setCart("delta", time.Minute)
		for _, name := range nodeNames[:3] {
			p.Kill(name)
		}
		time.Sleep(70 * time.Second)
		for _, name := range nodeNames[:3] {
			p.started = append(p.started, p.Restart(name))
		}

		for range 2 {
			p.check(rewrite(p.t.Context(), keys, "cart"))
			time.Sleep(10 * time.Second)
		}
	})
}

// A cache takes a TTL of 0 for "never expires", so a node that is cut off must not report 0 for an expired key.
func TestCacheOfExpiringKey(t *testing.T) {
	run(t, func(p *program) {
		keys := p.setCart("charlie", time.Second).Stale()
		p.cutOff("charlie", 3*time.Second)
		defer p.pool(1, time.Second, func(ctx context.Context, _ int) error {
			entry, err := keys.Get(ctx, "cart")
			if errors.Is(err, kv.ErrNotFound) || entry.TTL > 0 {
				return nil
			}
			return errors.Join(err, fmt.Errorf("the TTL is %v", entry.TTL))
		})()
		time.Sleep(6 * time.Second)
	})
}

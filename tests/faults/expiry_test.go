package faults_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/tests/sim"
)

// expiringKeys writes keys with a TTL, and checks that none expires early (S17).
type expiringKeys struct {
	mu   sync.Mutex
	keys []expiringKey
}

type expiringKey struct {
	name    string
	written kv.Revision
	lasts   time.Time // at least until then
}

// write writes keys through random nodes until ctx ends.
func (e *expiringKeys) write(ctx context.Context, c *kithtest.Cluster, names []string, seed uint64) {
	chance := rand.New(rand.NewPCG(seed, 2<<32))
	for i := 0; wakeup.Sleep(ctx, time.Duration(chance.IntN(600))*time.Millisecond); i++ {
		node := sim.RunningNode(c, names[chance.IntN(len(names))])
		if node == nil {
			continue
		}

		// A clock may be fast by 1 %, and agreed time has whole milliseconds.
		ttl := time.Duration(500+chance.IntN(20_000)) * time.Millisecond
		key := expiringKey{name: fmt.Sprint("expiring/", i), lasts: time.Now().Add(ttl - ttl/100 - time.Millisecond)}

		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		written, err := node.KV().Set(ctx, key.name, nil, kv.TTL(ttl))
		cancel()
		if err == nil {
			key.written = written
			e.mu.Lock()
			e.keys = append(e.keys, key)
			e.mu.Unlock()
		}
	}
}

// check looks for the keys in the copy of each node until ctx ends. That also works without a majority.
func (e *expiringKeys) check(ctx context.Context, t *testing.T, c *kithtest.Cluster) {
	for wakeup.Sleep(ctx, 200*time.Millisecond) {
		for _, node := range c.Nodes() {
			if key, ok := e.missingOn(ctx, node); ok {
				t.Errorf("%s has expired on %s, at least %v early", key.name, node.Name(), time.Until(key.lasts))
				return
			}
		}
	}
}

// missingOn returns a key that the node has received and deleted too early.
func (e *expiringKeys) missingOn(ctx context.Context, node *kith.Node) (expiringKey, bool) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
	defer cancel()
	local, err := node.KV().Stale().Snapshot(ctx)
	if err != nil {
		return expiringKey{}, false
	}

	e.mu.Lock()
	defer e.mu.Unlock()
	e.keys = slices.DeleteFunc(e.keys, func(k expiringKey) bool { return !time.Now().Before(k.lasts) })
	for _, key := range e.keys {
		if _, err := local.Get(key.name); errors.Is(err, kv.ErrNotFound) && key.written <= local.Revision() {
			return key, true
		}
	}
	return expiringKey{}, false
}

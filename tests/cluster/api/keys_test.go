package api_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/tests/sim"
)

// Invalid requests fail on every node, name the limit and change nothing.
func TestBadRequests(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		many := kv.Txn()
		for i := range 129 {
			many.Then(kv.OpSet(fmt.Sprint("many/", i), nil))
		}
		heavy := kv.Txn()
		for i := range 9 {
			heavy.Then(kv.OpSet(fmt.Sprint("heavy/", i), make([]byte, 1<<20)))
		}
		last := sim.MustSet(t, c.Node("alpha"), "k", "v")
		for _, n := range c.Nodes() {
			ctx, keys := t.Context(), n.KV()
			for _, tc := range []struct {
				what  string
				do    func() error
				is    error
				words []string
			}{
				{"empty key", func() error { _, err := keys.Set(ctx, "", nil); return err }, kv.ErrInvalid, []string{"key", "empty"}},
				{"key that is not UTF-8", func() error { _, err := keys.Set(ctx, "a\xffb", nil); return err }, kv.ErrInvalid, []string{"UTF-8"}},
				{"get of a key that is not UTF-8", func() error { _, err := keys.Get(ctx, "a\xffb"); return err }, kv.ErrInvalid, []string{"UTF-8"}},
				{"prefix that is not UTF-8", func() error { _, _, err := keys.DeletePrefix(ctx, "a\xff"); return err }, kv.ErrInvalid, []string{"UTF-8"}},
				{"event that is not UTF-8", func() error { _, err := keys.Event("a\xff").Fire(ctx); return err }, kv.ErrInvalid, []string{"UTF-8"}},
				{"long key", func() error { _, err := keys.Set(ctx, strings.Repeat("k", 1025), nil); return err }, kv.ErrTooLarge, []string{"1025", "1024"}},
				{"large value", func() error { _, err := keys.Set(ctx, "k", make([]byte, 1<<20+1)); return err }, kv.ErrTooLarge, []string{"1048577", "1048576"}},
				{"transaction with too many operations", func() error { _, err := keys.Commit(ctx, many); return err }, kv.ErrTooLarge, []string{"129", "128"}},
				{"transaction that is too large", func() error { _, err := keys.Commit(ctx, heavy); return err }, kv.ErrTooLarge, nil},
				{"oversized condition", func() error {
					_, err := keys.Set(ctx, "k", nil, kv.IfValue(make([]byte, 64<<20)))
					return err
				}, kv.ErrTooLarge, nil},
				{"negative TTL", func() error { _, err := keys.Set(ctx, "k", nil, kv.TTL(-1)); return err }, kv.ErrInvalid, []string{"TTL"}},
			} {
				sim.CheckError(t, n.Name()+": "+tc.what, tc.do(), kith.NotDone, tc.is, tc.words...)
			}
			if e, err := n.KV().Get(ctx, "k"); err != nil || e.Revision != last || string(e.Value) != "v" {
				t.Errorf("%s: a refused request changed the key to %q at revision %d, %v", n.Name(), e.Value, e.Revision, err)
			}
		}
		time.Sleep(time.Second) // the status lags behind
		if got := c.Node("alpha").Status().Consensus.Revision; got != uint64(last) {
			t.Errorf("revision %d after requests that were all refused, %d before", got, last)
		}
		// The largest valid key and value are accepted.
		for _, n := range c.Nodes() {
			key, value := strings.Repeat(n.Name()[:1], 1024), strings.Repeat("v", 1<<20)
			sim.MustSet(t, n, key, value)
			if sim.MustGet(t, c.Node("alpha"), key) != value {
				t.Errorf("the largest key and value, written on %s, cannot be read", n.Name())
			}
		}
		sim.CheckCluster(t, c)
	})
}

// Limits apply to all nodes. At the quota for keys deletes, sessions, locks and groups still work.
func TestKeyQuotaReached(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		alpha, bravo := c.Node("alpha"), c.Node("bravo")
		limits, err := alpha.Limits(t.Context())
		if err != nil || limits.StateBytes != 1<<30 {
			t.Fatalf("default limits: %+v, %v", limits, err)
		}
		limits.StateBytes = 10_000
		if err := alpha.SetLimits(t.Context(), limits); err != nil {
			t.Fatal(err)
		}
		if got, err := bravo.Limits(t.Context()); err != nil || got != limits {
			t.Errorf("limits on another node: %+v, %v; want %+v", got, err, limits)
		}
		if _, err := bravo.KV().Set(t.Context(), "big", make([]byte, 9_500)); err != nil {
			t.Fatal(err)
		}
		if _, err := bravo.KV().Set(t.Context(), "more", make([]byte, 1_000)); !errors.Is(err, kv.ErrQuota) {
			t.Errorf("write beyond the quota: %v", err)
		}
		for _, n := range c.Nodes() {
			held, err := n.Lock("lock").Acquire(t.Context())
			if err != nil {
				t.Fatalf("lock at the quota: %v", err)
			}
			if err := held.Release(t.Context()); err != nil {
				t.Error(err)
			}
			if _, err := n.Group("group").Join(t.Context()); err != nil {
				t.Errorf("group at the quota: %v", err)
			}
		}
		if _, err := alpha.KV().Delete(t.Context(), "big"); err != nil {
			t.Errorf("delete at the quota: %v", err)
		}
		sim.MustSet(t, alpha, "more", "after the delete")
		limits.KeyBytes = 1
		if err := alpha.SetLimits(t.Context(), limits); !errors.Is(err, kv.ErrInvalid) {
			t.Errorf("limit out of range: %v", err)
		}
	})
}

// A watch from a revision that is compacted, or not reached yet, starts with a resync and the whole state.
func TestCompactedRevision(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		alpha := c.Node("alpha")
		first := sim.MustSet(t, alpha, "k/000", "first")
		sim.MustSet(t, alpha, "deleted", "x")
		if _, err := alpha.KV().Delete(t.Context(), "deleted"); err != nil {
			t.Fatal(err)
		}
		var newest kv.Revision
		for round := range 140 { // the history keeps 16 Ki changes
			txn := kv.Txn()
			for i := range 128 {
				txn.Then(kv.OpSet(fmt.Sprintf("k/%03d", i), fmt.Append(nil, round)))
			}
			result, err := alpha.KV().Commit(t.Context(), txn)
			if err != nil {
				t.Fatal(err)
			}
			newest = result.Revision
		}
		for _, n := range c.Nodes() {
			var kinds []kv.Kind
			for change, err := range n.KV().Watch(t.Context(), "k/", first) {
				if err != nil {
					t.Fatalf("%s: %v", n.Name(), err)
				}
				kinds = append(kinds, change.Kind)
				if len(kinds) == 1 && (change.Kind != kv.Resync || change.Previous != first) {
					t.Fatalf("%s: the first change is %+v, want a resync after %d", n.Name(), change, first)
				}
				if change.Kind == kv.Written && string(change.Value) != "139" {
					t.Errorf("%s: after the resync %s = %q", n.Name(), change.Key, change.Value)
				}
				if change.Kind == kv.Synced {
					break
				}
			}
			if len(kinds) != 1+128+1 {
				t.Errorf("%s: %d changes, want a resync, 128 keys and Synced", n.Name(), len(kinds))
			}
			began := time.Now()
			if at, err := n.KV().WaitChange(t.Context(), "deleted", first+1); err != nil || at != 0 {
				t.Errorf("%s: WaitChange from a compacted revision returned %d, %v", n.Name(), at, err)
			}
			if took := time.Since(began); took > time.Second {
				t.Errorf("%s: WaitChange took %v for an old change", n.Name(), took)
			}
		}
		// A revision that is not reached yet belongs to another cluster.
		for change, err := range c.Node("bravo").KV().Watch(t.Context(), "k/", newest+1) {
			if err != nil || change.Kind != kv.Resync {
				t.Errorf("a watch after the future revision %d began with %+v, %v; want a resync", newest+1, change, err)
			}
			break
		}
	})
}

// Keys with a TTL expire by the cluster's clock, which advances only while there is a leader (S17).
func TestKeysExpire(t *testing.T) {
	long.Costly(t)
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		alpha := c.Node("alpha")
		if _, err := alpha.KV().Set(t.Context(), "brief", nil, kv.TTL(10*time.Second)); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		time.Sleep(9 * time.Second)
		if !sim.KeyExists(t, alpha, "brief") {
			t.Error("expired too early")
		}
		for change, err := range alpha.KV().Watch(t.Context(), "brief", 0) {
			if err != nil {
				t.Fatal(err)
			}
			if change.Kind == kv.Expired {
				break
			}
		}
		if took := time.Since(began); took > 11*time.Second {
			t.Errorf("expired only after %v", took)
		}
		// A key that is written after ten idle minutes gets its full TTL.
		time.Sleep(10 * time.Minute)
		if _, err := alpha.KV().Set(t.Context(), "brief", nil, kv.TTL(10*time.Second)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		if !sim.KeyExists(t, alpha, "brief") {
			t.Error("the key expired early after an idle time")
		}
	})
}

// Changes of leader do not delay the expiry of a key (S17).
func TestTTLAcrossLeaders(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		const ttl = 2 * time.Minute
		if _, err := sim.AwaitLeader(t, c).KV().Set(t.Context(), "key", nil, kv.TTL(ttl)); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		for time.Since(began) < ttl-40*time.Second {
			time.Sleep(25 * time.Second)
			c.Partition([]string{sim.AwaitLeader(t, c).Name()})
			time.Sleep(3 * time.Second)
			c.Heal()
			sim.AwaitReady(t, c)
		}
		time.Sleep(ttl - 3*time.Second - time.Since(began))
		if !sim.KeyExists(t, sim.AwaitLeader(t, c), "key") {
			t.Errorf("expired after %v already", time.Since(began))
		}
		time.Sleep(4 * time.Second)
		if sim.KeyExists(t, sim.AwaitLeader(t, c), "key") {
			t.Errorf("not expired %v after the write", time.Since(began))
		}
	})
}

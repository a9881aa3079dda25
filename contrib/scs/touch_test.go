package kithscs_test

import (
	"bytes"
	"encoding/gob"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/alexedwards/scs/v2"

	"github.com/kith-go/kith"
	kithscs "github.com/kith-go/kith/contrib/scs"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
)

func newTouchingStore(t *testing.T, node *kith.Node, d time.Duration, keys ...[]byte) *kithscs.Store {
	t.Helper()
	store, err := kithscs.New(node, newKeyring(t, keys...), kithscs.TouchAfter(d))
	must(t, err)
	return store
}

// writes reports whether do changes a key.
func writes(t *testing.T, node *kith.Node, do func()) bool {
	before := entries(t, node)
	do()
	return !slices.EqualFunc(before, entries(t, node), func(a, b kv.Entry) bool { return a.Revision == b.Revision })
}

func TestTouchAfterDecidesByExpiry(t *testing.T) {
	const s = time.Second
	withStore(t, kithtest.Options{}, func(t *testing.T, node *kith.Node, _ *kithscs.Store) {
		for name, tt := range map[string]struct {
			touchAfter, stored, requested time.Duration
			writes                        bool
		}{
			"default":            {0, 60 * s, 60 * s, true},
			"same expiry":        {10 * s, 60 * s, 60 * s, false},
			"moved by less":      {10 * s, 60 * s, 69 * s, false},
			"moved by that much": {10 * s, 60 * s, 70 * s, true},
			"slightly earlier":   {10 * s, 60 * s, 60*s - time.Millisecond, true},
			"in the past":        {time.Hour, 60 * s, -s, true},
			"over half is left":  {time.Hour, 60 * s, 119 * s, false},
			"under half is left": {time.Hour, 60 * s, 121 * s, true},
			"largest value":      {1<<63 - 1, 60 * s, 121 * s, true},
			"nothing stored":     {time.Hour, -s, 60 * s, true},
		} {
			store, now := newTouchingStore(t, node, tt.touchAfter, oldKey), time.Now()
			must(t, store.Commit(name, []byte("data"), now.Add(tt.stored)))

			commit := func() { must(t, store.Commit(name, []byte("data"), now.Add(tt.requested))) }
			if got := writes(t, node, commit); got != tt.writes {
				t.Errorf("%s: written is %v, want %v", name, got, tt.writes)
			}
		}
	})
}

type cart struct{ Items map[string]int }

func init() { gob.Register(cart{}) }

func TestTouchAfterComparesData(t *testing.T) {
	deadline := tomorrow()
	encode := func(deadline time.Time, id any, apples int) []byte {
		values := map[string]any{"user": "alice", "id": id, "cart": cart{map[string]int{"apples": apples, "pears": 1}}}
		data, err := scs.GobCodec{}.Encode(deadline, values)
		must(t, err)
		return data
	}
	otherCodec := func(role string) []byte {
		var data bytes.Buffer
		must(t, gob.NewEncoder(&data).Encode(struct {
			Deadline time.Time
			Role     string
		}{deadline, role}))
		return data.Bytes()
	}
	first := encode(deadline, 7, 1)

	withStore(t, kithtest.Options{}, func(t *testing.T, node *kith.Node, _ *kithscs.Store) {
		store := newTouchingStore(t, node, time.Minute, oldKey)
		must(t, store.Commit("token", first, tomorrow()))

		orders := make(map[string]bool)
		written := writes(t, node, func() {
			for len(orders) < 4 {
				data := encode(deadline, 7, 1)
				orders[string(data)] = true
				must(t, store.Commit("token", data, tomorrow()))
			}
		})
		if written {
			t.Error("the same values in another order were written")
		}

		for name, change := range map[string][2][]byte{
			"value":         {first, encode(deadline, 8, 1)},
			"type":          {first, encode(deadline, int64(7), 1)},
			"nested value":  {first, encode(deadline, 7, 2)},
			"deadline":      {first, encode(deadline.Add(time.Second), 7, 1)},
			"trailer":       {append(bytes.Clone(first), 'a'), append(bytes.Clone(first), 'b')},
			"another codec": {otherCodec("admin"), otherCodec("guest")},
			"no gob":        {[]byte("ab"), []byte("ba")},
		} {
			for _, data := range change {
				must(t, store.Commit(name, data, tomorrow()))
			}
			wantData(t, store, name, string(change[1]))
		}
	})
}

func TestTouchAfterKeepsLimitsOfSessions(t *testing.T) {
	const idle, lifetime = 4 * time.Second, 12 * time.Second
	for touchAfter, mostRevisions := range map[time.Duration]int{time.Second: 10, time.Hour: 6} {
		t.Run(fmt.Sprint(touchAfter), func(t *testing.T) {
			cluster(t, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
				var sites []*site
				for _, node := range c.Nodes() {
					s := newSite(newTouchingStore(t, node, touchAfter, oldKey))
					s.sessions.IdleTimeout, s.sessions.Lifetime = idle, lifetime
					sites = append(sites, s)
				}

				end := time.Now().Add(lifetime)
				active, revisions := signIn(t, sites[0], "alice").token(), make(map[kv.Revision]bool)
				for i := 0; time.Until(end) > min(touchAfter, idle/2); i++ {
					browserWith(active).want(t, sites[i%3], "/me", "alice")
					revisions[entries(t, c.Node("alpha"))[0].Revision] = true
					time.Sleep(100 * time.Millisecond)
				}
				if len(revisions) > mostRevisions {
					t.Errorf("%d writes, want at most %d", len(revisions), mostRevisions)
				}
				time.Sleep(time.Until(end))
				browserWith(active).want(t, sites[0], "/me", "")

				idling := signIn(t, sites[0], "bob").token()
				time.Sleep(idle)
				browserWith(idling).want(t, sites[1], "/me", "")

				leaving := signIn(t, sites[0], "carol").token()
				browserWith(leaving).want(t, sites[1], "/logout", "carol")
				browserWith(leaving).want(t, sites[0], "/me", "")
			})
		})
	}
}

func TestTouchAfterDistrustsOldCopy(t *testing.T) {
	cluster(t, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		a, b := newStore(t, c.Node("alpha"), oldKey), newTouchingStore(t, c.Node("bravo"), time.Hour, oldKey)
		must(t, b.Commit("token", []byte("one"), tomorrow()))

		c.Partition([]string{"bravo"})
		c.Await("alpha can write", func() bool { return a.Commit("token", []byte("two"), tomorrow()) == nil })
		if err := b.Commit("token", []byte("one"), tomorrow()); err == nil {
			t.Error("a commit without a majority has succeeded")
		}

		c.Heal()
		c.Await("bravo can commit", func() bool { return b.Commit("token", []byte("one"), tomorrow()) == nil })
		wantData(t, a, "token", "one")
	})
}

// A writer whose clock is ahead leaves a key whose TTL ends before its expiry.
func TestTouchAfterRenewsShortTTL(t *testing.T) {
	withStore(t, kithtest.Options{}, func(t *testing.T, node *kith.Node, _ *kithscs.Store) {
		store := newTouchingStore(t, node, time.Minute, oldKey)
		must(t, store.Commit("token", []byte("data"), tomorrow()))
		entry := entries(t, node)[0]
		_, err := node.KV().Set(t.Context(), entry.Key, entry.Value, kv.TTL(time.Second))
		must(t, err)

		must(t, store.Commit("token", []byte("data"), tomorrow()))
		time.Sleep(2 * time.Second)
		wantData(t, store, "token", "data")
	})
}

package kithscs_test

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	kithscs "github.com/kith-go/kith/contrib/scs"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
)

// withStore runs fn with a store on the only node of a cluster.
func withStore(t *testing.T, options kithtest.Options, fn func(t *testing.T, node *kith.Node, store *kithscs.Store)) {
	kithtest.Virtual(t, 1, options, func(t *testing.T, c *kithtest.Cluster) {
		node := c.Node("alpha")
		must(t, node.Ready(t.Context()))
		fn(t, node, newStore(t, node, oldKey))
	})
}

func tomorrow() time.Time { return time.Now().Add(24 * time.Hour) }

// wantData checks the data of a session; "" means that there is none.
func wantData(t *testing.T, store *kithscs.Store, token, want string) {
	t.Helper()
	if data, found, err := store.Find(token); err != nil || found != (want != "") || string(data) != want {
		t.Errorf("Find(%.20q) = %q, %v, %v; want %q", token, data, found, err, want)
	}
}

func TestNewRejectsBadArguments(t *testing.T) {
	withStore(t, kithtest.Options{}, func(t *testing.T, node *kith.Node, _ *kithscs.Store) {
		keyring := newKeyring(t, oldKey)
		for _, tt := range []struct {
			node    *kith.Node
			keyring *kv.Keyring
			option  kithscs.Option
			want    string
		}{
			{nil, keyring, nil, "node"},
			{node, nil, nil, "keyring"},
			{node, new(kv.Keyring), nil, "keyring"},
			{node, keyring, kithscs.Prefix(""), "prefix"},
			{node, keyring, kithscs.Prefix("logins"), "prefix"},
			{node, keyring, kithscs.Prefix("\xff/"), "prefix"},
			{node, keyring, kithscs.Timeout(0), "timeout"},
			{node, keyring, kithscs.TouchAfter(-1), "TouchAfter"},
		} {
			if _, err := kithscs.New(tt.node, tt.keyring, tt.option); !errors.Is(err, kv.ErrInvalid) || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v, want ErrInvalid about the %s", err, tt.want)
			}
		}
	})
}

func TestAnyToken(t *testing.T) {
	withStore(t, kithtest.Options{}, func(t *testing.T, _ *kith.Node, store *kithscs.Store) {
		if all, err := store.All(); all == nil || len(all) > 0 || err != nil {
			t.Errorf("All() = %#v, %v; want an empty map", all, err)
		}
		if err := store.Commit("", nil, tomorrow()); !errors.Is(err, kv.ErrInvalid) {
			t.Errorf("an empty token: %v, want ErrInvalid", err)
		}
		wantData(t, store, "", "")

		want := map[string][]byte{"a/b": []byte("1"), "\xff\x00": []byte("\xff"), strings.Repeat("x", 100_000): []byte("3")}
		for token, data := range want {
			must(t, store.Commit(token, []byte("replaced"), tomorrow()))
			must(t, store.Commit(token, data, tomorrow()))
			wantData(t, store, token, string(data))
		}
		if all, err := store.All(); err != nil || !maps.EqualFunc(all, want, bytes.Equal) {
			t.Errorf("All returns %d sessions and %v, want the %d committed ones", len(all), err, len(want))
		}
	})
}

func TestPrefixSeparatesStores(t *testing.T) {
	withStore(t, kithtest.Options{}, func(t *testing.T, node *kith.Node, users *kithscs.Store) {
		admins, err := kithscs.New(node, newKeyring(t, oldKey), kithscs.Prefix("admins/"))
		must(t, err)

		must(t, users.Commit("token", []byte("user"), tomorrow()))
		wantData(t, admins, "token", "")

		must(t, users.Delete("token"))
		must(t, admins.Commit("token", []byte("admin"), tomorrow()))
		wantData(t, admins, "token", "admin")
	})
}

func TestExpiry(t *testing.T) {
	withStore(t, kithtest.Options{}, func(t *testing.T, node *kith.Node, store *kithscs.Store) {
		for _, expiry := range []time.Time{time.Now().Add(-time.Second), time.Now(), {}} {
			must(t, store.Commit("token", []byte("data"), time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)))
			wantData(t, store, "token", "data")

			must(t, store.Commit("token", []byte("data"), expiry))
			if n := len(entries(t, node)); n > 0 {
				t.Errorf("the expiry %v leaves %d keys", expiry, n)
			}
		}
	})
}

func TestTombstoneLastsAnHour(t *testing.T) {
	long.Test(t)
	withStore(t, kithtest.Options{}, func(t *testing.T, node *kith.Node, store *kithscs.Store) {
		must(t, store.Commit("token", []byte("data"), time.Now().Add(time.Minute)))
		must(t, store.Delete("token"))
		revision := entries(t, node)[0].Revision

		time.Sleep(59 * time.Minute)
		must(t, store.Delete("token"))
		for _, expiry := range []time.Time{{}, tomorrow()} {
			must(t, store.Commit("token", []byte("late"), expiry))
		}
		if all := entries(t, node); len(all) != 1 || all[0].Revision != revision {
			t.Errorf("the keys are %v, want only the unchanged tombstone", all)
		}

		time.Sleep(2 * time.Minute)
		if n := len(entries(t, node)); n > 0 {
			t.Errorf("%d keys are left", n)
		}
	})
}

func TestDeleteOfAbsentTokenWritesNothing(t *testing.T) {
	withStore(t, kithtest.Options{}, func(t *testing.T, node *kith.Node, store *kithscs.Store) {
		applied := func() uint64 {
			time.Sleep(time.Second) // the status lags
			return node.Status().Consensus.Applied
		}
		before := applied()
		must(t, store.Delete(""))
		must(t, store.Delete("absent"))
		if after := applied(); after != before {
			t.Errorf("the log has grown from %d to %d entries", before, after)
		}
	})
}

func TestDeleteIgnoresHangUp(t *testing.T) {
	withStore(t, kithtest.Options{}, func(t *testing.T, _ *kith.Node, store *kithscs.Store) {
		must(t, store.Commit("token", []byte("data"), tomorrow()))

		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		must(t, store.DeleteCtx(ctx, "token"))
		wantData(t, store, "token", "")
	})
}

// exceedQuota sets a quota that the keys already exceed.
func exceedQuota(t *testing.T, node *kith.Node) {
	t.Helper()
	_, err := node.KV().Set(t.Context(), "filler", make([]byte, 1<<20))
	must(t, err)
	limits, err := node.Limits(t.Context())
	must(t, err)
	limits.StateBytes = 1 << 20
	must(t, node.SetLimits(t.Context(), limits))
}

func TestDeleteWithFullQuota(t *testing.T) {
	withStore(t, kithtest.Options{}, func(t *testing.T, node *kith.Node, store *kithscs.Store) {
		must(t, store.Commit("t", nil, tomorrow())) // the smallest session
		exceedQuota(t, node)
		if err := store.Commit("other", nil, tomorrow()); !errors.Is(err, kv.ErrQuota) {
			t.Fatalf("a new session: %v, want ErrQuota", err)
		}

		must(t, store.Delete("t"))
		must(t, store.Commit("t", []byte("late"), tomorrow()))
		wantData(t, store, "t", "")
	})
}

func TestDamagedValueIsNoSession(t *testing.T) {
	logs := new(logBuffer)
	withStore(t, kithtest.Options{Logger: logs.logger()}, func(t *testing.T, node *kith.Node, store *kithscs.Store) {
		must(t, store.Commit("damaged", []byte("alice"), tomorrow()))
		entry := entries(t, node)[0]
		must(t, store.Commit("sound", []byte("bob"), tomorrow()))
		other := entries(t, node)[0]
		if other.Key == entry.Key {
			other = entries(t, node)[1]
		}
		foreign, err := kv.Encrypted[string](newKeyring(t, oldKey), nil).Encode("a value of another program")
		must(t, err)

		for _, value := range [][]byte{nil, []byte("plain"), entry.Value[:len(entry.Value)-1], other.Value, foreign} {
			_, err := node.KV().Set(t.Context(), entry.Key, value)
			must(t, err)

			wantData(t, store, "damaged", "")
			if all, err := store.All(); err != nil || len(all) != 1 || string(all["sound"]) != "bob" {
				t.Errorf("All() = %q, %v; want the sound session", all, err)
			}
		}
	})
	if n := strings.Count(logs.String(), "damaged session"); n != 1 {
		t.Errorf("%d warnings, want 1", n)
	}
}

// The replicas of a rolling deploy, and later releases, must find the sessions of this one.
func TestStoredFormat(t *testing.T) {
	const (
		hash   = "PEaenWxYddN6Q_NT1PiOYfz4EsZu7jRXRlpAsNpBU-A" // of "token"
		stored = "ff6b76017c77939bd243a8cbcb4f0f04aba8ea2b7e5061505ada34b3c72ac114e8c1e29a899cc9" +
			"444719f4540ebe243ffd66d73a44921465956daa11f70854099d005b76824caeb673349fe266ab" // "data", until 2200
	)
	withStore(t, kithtest.Options{}, func(t *testing.T, node *kith.Node, store *kithscs.Store) {
		value, err := hex.DecodeString(stored)
		must(t, err)
		_, err = node.KV().Set(t.Context(), "scs/session/"+hash, value)
		must(t, err)
		wantData(t, store, "token", "data")

		must(t, store.Delete("token"))
		if all := entries(t, node); len(all) != 1 || all[0].Key != "scs/deleted/"+hash {
			t.Errorf("the keys are %v, want the tombstone", all)
		}
	})
}

// calls returns each method of a store, by name.
func calls(store *kithscs.Store, token string) map[string]func(context.Context) error {
	return map[string]func(context.Context) error{
		"find":   func(ctx context.Context) error { _, _, err := store.FindCtx(ctx, token); return err },
		"list":   func(ctx context.Context) error { _, err := store.AllCtx(ctx); return err },
		"commit": func(ctx context.Context) error { return store.CommitCtx(ctx, token, []byte(token), tomorrow()) },
		"delete": func(ctx context.Context) error { return store.DeleteCtx(ctx, token) },
	}
}

func TestCallsFailWithoutMajority(t *testing.T) {
	cluster(t, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		store := newStore(t, c.Node("alpha"), oldKey)
		hasty, err := kithscs.New(c.Node("alpha"), newKeyring(t, oldKey), kithscs.Timeout(time.Second))
		must(t, err)
		must(t, store.Commit("token", []byte("data"), tomorrow()))
		c.Partition([]string{"alpha"})

		for _, tt := range []struct {
			store           *kithscs.Store
			deadline, limit time.Duration
		}{
			{store, time.Hour, kithscs.DefaultTimeout},
			{hasty, time.Hour, time.Second},
			{store, time.Second, time.Second},
		} {
			for name, call := range calls(tt.store, "token") {
				limit := tt.limit
				if name == "delete" && tt.store == store {
					limit = kithscs.DefaultTimeout
				}

				ctx, cancel := context.WithTimeout(t.Context(), tt.deadline)
				start := time.Now()
				err := call(ctx)
				cancel()
				if took := time.Since(start); err == nil || !strings.HasPrefix(err.Error(), name) || took > limit {
					t.Errorf("%s: %v after %v, want an error within %v", name, err, took, limit)
				}
			}
		}
	})
}

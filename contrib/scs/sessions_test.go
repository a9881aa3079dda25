package kithscs_test

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	kithscs "github.com/kith-go/kith/contrib/scs"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
)

// withSites runs fn with two replicas of the site, on the nodes alpha and bravo.
func withSites(t *testing.T, fn func(t *testing.T, c *kithtest.Cluster, a, b *site)) {
	cluster(t, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		fn(t, c, newSite(newStore(t, c.Node("alpha"), oldKey)), newSite(newStore(t, c.Node("bravo"), oldKey)))
	})
}

func TestSignInAndOut(t *testing.T) {
	withSites(t, func(t *testing.T, c *kithtest.Cluster, a, b *site) {
		alice := newBrowser()
		alice.want(t, a, "/me", "")
		alice.want(t, a, "/logout", "")
		browserWith("made-up").want(t, a, "/me", "")
		if all := entries(t, c.Node("alpha")); len(all) > 0 {
			t.Errorf("visitors have left %d keys", len(all))
		}

		alice.want(t, a, "/login?alice", "")
		alice.want(t, b, "/me", "alice")

		first := alice.token()
		alice.want(t, b, "/login?admin", "alice") // RenewToken
		alice.want(t, a, "/me", "admin")
		browserWith(first).want(t, a, "/me", "")

		second := alice.token()
		alice.want(t, a, "/logout", "admin")
		alice.want(t, b, "/me", "")
		browserWith(second).want(t, b, "/me", "")
	})
}

func TestSignOutEverywhere(t *testing.T) {
	withSites(t, func(t *testing.T, _ *kithtest.Cluster, a, b *site) {
		laptop, phone, bob := signIn(t, a, "alice"), signIn(t, b, "alice"), signIn(t, a, "bob")
		signIn(t, a, "carol").want(t, a, "/logout", "carol") // Iterate must skip her tombstone

		laptop.want(t, b, "/logout-everywhere?alice", "alice")
		laptop.want(t, a, "/me", "")
		phone.want(t, a, "/me", "")
		bob.want(t, a, "/me", "bob")
	})
}

// The package's documentation warns of this. If scs changes, the warning can go.
func TestHashTokenInStoreBreaksIterate(t *testing.T) {
	withSites(t, func(t *testing.T, _ *kithtest.Cluster, a, _ *site) {
		a.sessions.HashTokenInStore = true
		alice := signIn(t, a, "alice")
		alice.want(t, a, "/logout-everywhere?alice", "alice")
		alice.want(t, a, "/me", "alice")
	})
}

func TestIdleTimeoutAndLifetime(t *testing.T) {
	withSites(t, func(t *testing.T, c *kithtest.Cluster, a, b *site) {
		for _, s := range []*site{a, b} {
			s.sessions.IdleTimeout, s.sessions.Lifetime = 4*time.Second, 10*time.Second
		}
		active, idle := signIn(t, a, "alice").token(), signIn(t, a, "bob").token()

		for range 3 {
			time.Sleep(3 * time.Second)
			browserWith(active).want(t, b, "/me", "alice")
		}
		browserWith(idle).want(t, b, "/me", "")

		time.Sleep(time.Second)
		browserWith(active).want(t, b, "/me", "")
		c.Await("the keys have expired", func() bool { return len(entries(t, c.Node("alpha"))) == 0 })
	})
}

func TestSlowRequestDoesNotUndoSignOut(t *testing.T) {
	for _, path := range []string{"/logout", "/logout-everywhere?alice", "/login?bob"} {
		t.Run(path[1:], func(t *testing.T) {
			withSites(t, func(t *testing.T, _ *kithtest.Cluster, a, b *site) {
				token := signIn(t, a, "alice").token()

				var slow sync.WaitGroup
				slow.Go(func() { browserWith(token).want(t, a, "/slow?10s", "alice") })
				time.Sleep(time.Second)
				browserWith(token).want(t, b, path, "alice")
				slow.Wait()

				browserWith(token).want(t, a, "/me", "")
			})
		})
	}
}

func TestSessionEndsDuringOutage(t *testing.T) {
	withSites(t, func(t *testing.T, c *kithtest.Cluster, a, _ *site) {
		lasting := signIn(t, a, "bob")
		a.sessions.Lifetime = 10 * time.Minute
		token := signIn(t, a, "alice").token()

		for _, name := range kithtest.Names(3) {
			c.Kill(name)
		}
		time.Sleep(time.Hour)
		for _, name := range kithtest.Names(3) {
			c.Restart(name)
		}

		node := c.Node("alpha")
		must(t, node.Ready(t.Context()))
		if n := len(entries(t, node)); n != 2 {
			t.Fatalf("%d keys, want 2: the test needs a TTL that has stood still", n)
		}

		store := newStore(t, node, oldKey)
		browserWith(token).want(t, newSite(store), "/me", "")
		lasting.want(t, newSite(store), "/me", "bob")
		if all, err := store.All(); err != nil || len(all) != 1 {
			t.Errorf("All returns %d sessions and %v, want 1", len(all), err)
		}
	})
}

// In each step of a rolling deploy, one replica has the earlier keyring and one the later.
func TestRotation(t *testing.T) {
	withSites(t, func(t *testing.T, c *kithtest.Cluster, before, _ *site) {
		node := c.Node("bravo")
		live, dead := []string{signIn(t, before, "alice").token()}, []string(nil)

		for _, keys := range [][][]byte{{oldKey, nextKey}, {nextKey, oldKey}, {nextKey}} {
			if len(keys) == 1 {
				_, err := node.KV().Reencrypt(t.Context(), kithscs.DefaultPrefix, newKeyring(t, nextKey, oldKey))
				must(t, err)
			}
			after := newSite(newStore(t, node, keys...))

			for _, pair := range [][2]*site{{before, after}, {after, before}} {
				live = append(live, signIn(t, pair[0], "alice").token())

				leaving := signIn(t, pair[0], "bob")
				dead = append(dead, leaving.token())
				leaving.want(t, pair[1], "/logout-everywhere?bob", "bob")
			}

			for _, s := range []*site{before, after} {
				for _, token := range live {
					browserWith(token).want(t, s, "/me", "alice")
				}
				for _, token := range dead {
					must(t, s.sessions.Store.Commit(token, []byte("late"), time.Now().Add(time.Hour)))
					browserWith(token).want(t, s, "/me", "")
				}
			}
			before = after
		}
	})
}

// A deploy that skips the first step of a rotation hides sessions while it lasts, and loses none.
func TestMissingEncryptionKey(t *testing.T) {
	withSites(t, func(t *testing.T, c *kithtest.Cluster, old, _ *site) {
		deployed := newSite(newStore(t, c.Node("bravo"), nextKey, oldKey))
		alice := signIn(t, deployed, "alice")
		store := old.sessions.Store.(*kithscs.Store)

		alice.want(t, old, "/me", "")
		if _, err := store.All(); !errors.Is(err, kv.ErrUnknownEncryptionKey) || !strings.Contains(err.Error(), "add that key") {
			t.Errorf("got %v, want ErrUnknownEncryptionKey with a remedy", err)
		}
		alice.want(t, deployed, "/me", "alice")

		// A tombstone needs no common key.
		token := alice.token()
		alice.want(t, deployed, "/logout", "alice")
		must(t, store.Commit(token, []byte("late"), time.Now().Add(time.Hour)))
		browserWith(token).want(t, deployed, "/me", "")
	})
}

func TestNewSecretSignsUsersOut(t *testing.T) {
	logs := new(logBuffer)
	withStore(t, kithtest.Options{Logger: logs.logger()}, func(t *testing.T, node *kith.Node, store *kithscs.Store) {
		before, after := newSite(store), newSite(newStore(t, node, nextKey))
		alice := signIn(t, before, "alice")
		oldToken := alice.token()

		for range 90 {
			alice.want(t, after, "/me", "")
			time.Sleep(time.Second)
		}
		for _, text := range []string{"ignoring a session", "add that key", "delete the prefix"} {
			if n := strings.Count(logs.String(), text); n != 2 {
				t.Errorf("%d warnings with %q in 90 s, want 2", n, text)
			}
		}

		alice.want(t, after, "/login?alice", "")
		alice.want(t, after, "/me", "alice")
		if _, err := alice.get(t.Context(), after, "/logout-everywhere?alice"); err == nil {
			t.Error("a sign-out everywhere has missed a session in silence")
		}
		browserWith(oldToken).want(t, before, "/me", "alice")

		_, _, err := node.KV().DeletePrefix(t.Context(), kithscs.DefaultPrefix)
		must(t, err)
		browserWith(oldToken).want(t, before, "/me", "")
		signIn(t, after, "alice").want(t, after, "/logout-everywhere?alice", "alice")
	})
}

// The package's documentation warns of these. If scs changes, the warnings can go.
func TestSlowRequestWithIdleTimeout(t *testing.T) {
	withSites(t, func(t *testing.T, _ *kithtest.Cluster, a, b *site) {
		a.sessions.IdleTimeout, b.sessions.IdleTimeout = time.Hour, time.Hour
		alice := signIn(t, a, "alice")
		beside := func(path string) {
			var slow sync.WaitGroup
			slow.Go(func() { alice.want(t, a, "/wait?2s", "alice") })
			time.Sleep(time.Second)
			alice.want(t, b, path, "alice")
			slow.Wait()
		}

		beside("/rename?bob")
		alice.want(t, b, "/me", "alice")

		beside("/login?alice")
		alice.want(t, b, "/me", "")
	})
}

package kith_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
)

func errorOf[T any](_ T, err error) error { return err }

// staleReads returns the calls that read the copy of a node which has the key "limit".
func staleReads(ctx context.Context, node *kith.Node) map[string]func() error {
	keys := node.KV().Stale()
	reads := map[string]func() error{
		"get":      func() error { return errorOf(keys.Get(ctx, "limit")) },
		"list":     func() error { return errorOf(keys.List(ctx, "")) },
		"event":    func() error { return errorOf(keys.Event("e").Revision(ctx)) },
		"members":  func() error { return errorOf(node.Group("g").Stale().Members(ctx)) },
		"services": func() error { return errorOf(node.Services().Stale().List(ctx)) },
		"follow": func() error {
			live, err := kv.Typed[int](keys, "", nil).Follow(ctx, "limit", kv.FollowOptions[int]{})
			if err == nil {
				live.Close()
			}
			return err
		},
		"watch": func() error {
			for _, err := range keys.Watch(ctx, "", 0) {
				return err
			}
			return ctx.Err()
		},
	}

	api := httpapi.New(node, httpapi.Options{})
	for _, path := range []string{"/data/limit", "/locks", "/groups/g", "/shards", "/services"} {
		reads[path] = func() error {
			w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "GET", "http://localhost"+path+"?stale=true", nil)
			r.RemoteAddr = "127.0.0.1:1"
			if api.ServeHTTP(w, r); w.Code != http.StatusOK {
				return errors.New(w.Body.String())
			}
			return nil
		}
	}
	return reads
}

// TestStaleReadsAfterStart: a node without a majority reads its own log, if it has one.
func TestStaleReadsAfterStart(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		if _, err := c.Node("alpha").KV().Set(ctx, "limit", []byte("50")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second) // until the commit index is on disk
		for _, name := range kithtest.Names(3) {
			c.Kill(name)
		}

		var reading sync.WaitGroup
		for name, read := range staleReads(ctx, c.Restart("alpha")) {
			reading.Go(func() {
				if err := read(); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			})
		}
		reading.Wait()

		c.Wipe("bravo")
		empty := c.Restart("bravo")
		began := time.Now()
		if _, err := empty.KV().Stale().List(ctx, ""); err == nil || time.Since(began) > 0 {
			t.Errorf("a node without state returns %v after %v", err, time.Since(began))
		}

		short, stop := context.WithTimeout(ctx, time.Second)
		defer stop()
		for _, err := range empty.Group("g").Stale().Watch(short) {
			t.Errorf("a watch does not wait for the state: %v", err)
		}
	})
}

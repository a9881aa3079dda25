package kv_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
)

// All nodes of a new cluster find a prefix empty and add a key.
func TestOneNodeAddsToEmptyPrefix(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{Seed: 1}, func(t *testing.T, c *kithtest.Cluster) {
		ctx, alpha := t.Context(), c.Node("alpha").KV()
		empty := kv.IfUnchanged("jobs/", must(alpha.Snapshot(ctx)).Revision())

		var adding sync.WaitGroup
		for _, n := range c.Nodes() {
			adding.Go(func() {
				if _, err := n.KV().Commit(ctx, kv.Txn().If(empty).Then(kv.OpSet("jobs/"+n.Name(), nil))); err != nil {
					t.Error(err)
				}
			})
		}
		adding.Wait()

		if keys := keysOf(must(alpha.List(ctx, "jobs/")).Entries); len(keys) != 1 {
			t.Errorf("the keys are %q", keys)
		}
	})
}

func TestRejectedValueIsAProblem(t *testing.T) {
	kithtest.Virtual(t, 1, kithtest.Options{Seed: 1}, func(t *testing.T, c *kithtest.Cluster) {
		ctx, node := t.Context(), c.Node("alpha")
		want := func(words string) {
			t.Helper()
			time.Sleep(time.Second)
			status := node.Status()
			if status.Healthy() != (words == "") || !strings.Contains(fmt.Sprint(status.Problems), words) {
				t.Errorf("the problems are %q; want %q", status.Problems, words)
			}
			if faults := fmt.Sprint(node.Checkup(ctx).Faults); !strings.Contains(faults, words) {
				t.Errorf("the doctor gets %s; want %q", faults, words)
			}
			if err := node.CheckReady(ctx); err != nil {
				t.Error(err)
			}
		}

		for _, s := range []*kv.Store{node.KV(), node.KV().Stale(), node.Client("program", time.Minute).KV()} {
			bad := must(s.Set(ctx, "config/n", []byte("typo")))
			live := must(kv.Typed[int](s, "config/", nil).Follow(ctx, "n", kv.FollowOptions[int]{StartWithDefault: true}))
			want(fmt.Sprintf(`the key "config/n" at revision %d, and uses its default: invalid character`, bad))

			good := must(s.Set(ctx, "config/n", []byte("1")))
			want("")
			must(s.Set(ctx, "config/n", nil))
			want(fmt.Sprint("and uses the value of revision ", good))
			must(s.Delete(ctx, "config/n"))
			want("")

			must(s.Set(ctx, "config/n", nil))
			want("correct or delete the key")
			live.Close()
			want("")
		}
	})
}

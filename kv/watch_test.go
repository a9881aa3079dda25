package kv_test

import (
	"context"
	"fmt"
	"iter"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/testutil/replicatest"
	"github.com/kith-go/kith/kv"
)

// puller reads a watch element by element.
type puller struct {
	t    *testing.T
	next func() (kv.Change, error, bool)
}

func pull(t *testing.T, changes iter.Seq2[kv.Change, error]) *puller {
	next, stop := iter.Pull2(changes)
	t.Cleanup(stop)
	return &puller{t, next}
}

// want reads and compares the next elements.
func (p *puller) want(want ...string) {
	p.t.Helper()
	for _, w := range want {
		c, err, ok := p.next()
		if got := describe(c); err != nil || !ok || got != w {
			p.t.Fatalf("got %q, %v, %v; want %q", got, err, ok, w)
		}
	}
}

func describe(c kv.Change) string {
	s := fmt.Sprintf("%d %s", c.Revision, c.Kind)
	if c.Key != "" {
		s += " " + c.Key
	}
	if c.Value != nil {
		s += "=" + string(c.Value)
	}
	if c.Previous != 0 {
		s += fmt.Sprintf(" previous=%d", c.Previous)
	}
	if c.Existing {
		s += " existing"
	}
	if c.Last {
		s += " last"
	}
	return s
}

func TestWatch(t *testing.T) {
	s, n := newStore(t)
	ctx := t.Context()
	must(s.Set(ctx, "b", []byte("1")))
	must(s.Set(ctx, "a", []byte("2"), kv.TTL(time.Minute)))
	p := pull(t, s.Watch(ctx, "", 0))
	p.want("2 written a=2 existing", "1 written b=1 existing", "2 synced last")
	must(s.Commit(ctx, kv.Txn().Then(kv.OpSet("b", []byte("3")), kv.OpDelete("a"), kv.OpSet("c", nil))))
	must(s.Set(ctx, "b", []byte("4"), kv.TTL(time.Second)))
	p.want("3 written b=3 previous=1", "3 deleted a previous=2", "3 written c last", "4 written b=4 previous=3 last")
	n.Cluster().Advance(time.Second)
	p.want("5 expired b previous=4 last")
	p = pull(t, s.Watch(ctx, "", 3))
	p.want("4 written b=4 previous=3 last", "5 expired b previous=4 last")
	p = pull(t, s.WatchKey(ctx, "c", 0))
	p.want("3 written c existing", "5 synced last")
}

func TestWatchValuesAreCopies(t *testing.T) {
	s, n := newStore(t)
	ctx := t.Context()
	must(s.Set(ctx, "a", []byte("value"), kv.TTL(time.Minute), kv.Ephemeral()))
	n.Cluster().Advance(time.Second)
	for _, after := range []kv.Revision{0, 1} {
		for c, err := range s.Watch(ctx, "", after) {
			if err != nil || c.TTL != 59*time.Second || !c.Ephemeral || string(c.Value) != "value" {
				t.Errorf("after %d: %+v, %v", after, c, err)
			}
			c.Value[0] = 'X'
			break
		}
	}
	if e := must(s.Get(ctx, "a")); string(e.Value) != "value" {
		t.Errorf("the reader's change reached the store: %q", e.Value)
	}
}

// TestWatchOfUnchangedKeyNeedsNoResync: changes of other keys that are forgotten do not matter.
func TestWatchOfUnchangedKeyNeedsNoResync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := replicatest.New(&statepb.Limits{HistoryEvents: 10}).Join().KV()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		must(s.Set(ctx, "config", []byte("1")))
		var received []string
		go func() {
			for c := range s.Watch(ctx, "config", 0) {
				received = append(received, describe(c))
			}
		}()
		for i := range 3 {
			synctest.Wait() // the reader has caught up
			fill(t, s, 1000, 0)
			must(s.Set(ctx, "config", fmt.Append(nil, "new", i)))
		}
		synctest.Wait()
		want := []string{
			"1 written config=1 existing", "1 synced last",
			"12 written config=new0 previous=1 last",
			"23 written config=new1 previous=12 last",
			"34 written config=new2 previous=23 last",
		}
		if got := strings.Join(received, "\n"); got != strings.Join(want, "\n") {
			t.Errorf("got\n%s\nwant\n%s", got, strings.Join(want, "\n"))
		}
	})
}

func TestWatchResync(t *testing.T) {
	s := replicatest.New(&statepb.Limits{HistoryEvents: 2}).Join().KV()
	ctx := t.Context()
	must(s.Set(ctx, "a", nil))
	p := pull(t, s.Watch(ctx, "", 0))
	p.want("1 written a existing", "1 synced last")
	for _, key := range []string{"b", "c", "d", "d"} {
		must(s.Set(ctx, key, nil))
	}
	must(s.Delete(ctx, "a"))
	p.want("6 resync previous=1", "2 written b existing", "3 written c existing", "5 written d existing", "6 synced last")
	must(s.Delete(ctx, "b"))
	p.want("7 deleted b previous=2 last")
	p = pull(t, s.Watch(ctx, "", 3)) // too old
	p.want("7 resync previous=3", "3 written c existing", "5 written d existing", "7 synced last")
}

// TestWatchOfManyKeysAndChanges: the initial state is of one revision, and all later changes follow.
func TestWatchOfManyKeysAndChanges(t *testing.T) {
	s, _ := newStore(t)
	fill(t, s, 1000, 0)
	p := pull(t, s.Watch(t.Context(), "", 0))
	p.want("1 written 0000 existing")
	for i := range 1000 {
		must(s.Set(t.Context(), fmt.Sprintf("%04d", 999-i), []byte("new")))
	}
	for i := 1; i < 1000; i++ {
		p.want(fmt.Sprintf("%d written %04d existing", i/100+1, i))
	}
	p.want("10 synced last")
	for i := range 1000 {
		p.want(fmt.Sprintf("%d written %04d=new previous=%d last", i+11, 999-i, (999-i)/100+1))
	}
}

// TestWatchFromFutureRevision (S16): if the cluster has not reached the revision, the watch begins with a Resync.
func TestWatchFromFutureRevision(t *testing.T) {
	for _, stale := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s, _ := newStore(t)
			must(s.Set(t.Context(), "a", nil))
			if stale {
				s = s.Stale()
			}
			var received []string
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			go func() {
				for c := range s.Watch(ctx, "", 7) {
					received = append(received, describe(c))
				}
			}()
			synctest.Wait()
			if len(received) != 3 || !strings.Contains(received[0], "resync") || !strings.Contains(received[1], "written a") || !strings.Contains(received[2], "synced") {
				t.Errorf("stale %v: got %q", stale, received)
			}
		})
	}
}

// TestWatchEnds: a watch ends without an error when its context ends, and with an error when the node is closed. It
// leaves no subscription.
func TestWatchEnds(t *testing.T) {
	tests := []struct {
		name string
		end  func(n *node, cancel func())
		want error
	}{
		{"context", func(n *node, cancel func()) { cancel() }, nil},
		{"node", func(n *node, cancel func()) { n.Close() }, outcome.ErrClosed},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, n := newStore(t)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				var ended bool
				var last error
				go func() {
					for _, err := range s.Watch(ctx, "", 0) {
						last = err
					}
					ended = true
				}()
				synctest.Wait()
				if ended || n.Subscriptions() != 1 {
					t.Fatalf("ended: %v, with %d subscriptions", ended, n.Subscriptions())
				}
				test.end(n, cancel)
				synctest.Wait()
				if !ended || n.Subscriptions() != 0 {
					t.Fatalf("ended: %v, with %d subscriptions", ended, n.Subscriptions())
				}
				if test.want != nil {
					wantError(t, last, test.want, outcome.NotDone, "watch")
				} else if last != nil {
					t.Errorf("ended with %v", last)
				}
			})
		})
	}
}

func TestWatchEndsBetweenChanges(t *testing.T) {
	s, n := newStore(t)
	fill(t, s, 10, 0)
	for _, stopAfter := range []int{1, 5, 11, 12} { // in the state, at its end, among changes
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		received := 0
		for _, err := range s.Watch(ctx, "", 0) {
			if received++; err != nil {
				t.Fatal(err)
			}
			if received == stopAfter {
				cancel()
			}
			if received == 11 {
				fill(t, s, 10, 0)
			}
		}
		if received != stopAfter || n.Subscriptions() > 0 {
			t.Errorf("%d elements after the context ended at %d", received, stopAfter)
		}
	}
	n.BarrierError = errInjected
	for _, err := range s.Watch(t.Context(), "", 0) {
		wantError(t, err, errInjected, outcome.NotDone, "watch")
	}
	for c, err := range s.Stale().Watch(t.Context(), "", 0) {
		if err != nil || c.Key != "0000" {
			t.Errorf("stale: %+v, %v", c, err)
		}
		break
	}
}

func TestKindString(t *testing.T) {
	want := []string{"none", "written", "deleted", "expired", "resync", "synced", "none"}
	for k, name := range want {
		if got := kv.Kind(k).String(); got != name {
			t.Errorf("%d: %q, want %q", k, got, name)
		}
	}
}

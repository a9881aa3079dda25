package shard_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
)

// keyWorker runs Each on one node, and records the calls.
type keyWorker struct {
	*service
	keys    *kv.View[string]
	decodes atomic.Int64

	mu     sync.Mutex
	events []string
}

func (w *keyWorker) Encode(value string) ([]byte, error) { return []byte(value), nil }

func (w *keyWorker) Decode(data []byte) (string, error) {
	switch w.decodes.Add(1); string(data) {
	case "garbage":
		return "", errors.New("no value")
	case "poison":
		panic("in the codec")
	}
	return string(data), nil
}

// work does what its value says.
func (w *keyWorker) work(ctx context.Context, key, value string) error {
	w.note("start %s=%s", key, value)
	switch value {
	case "rest":
		_, err := w.Node("alpha").KV().Set(ctx, "fenced", nil, kv.IfHeld(shard.FromContext(ctx)))
		return err
	case "fail":
		return errors.New("on purpose")
	case "panic":
		panic("on purpose")
	}

	<-ctx.Done()
	if value == "linger" {
		time.Sleep(time.Minute)
	}
	w.note("end %s=%s: %v", key, value, context.Cause(ctx))
	return ctx.Err()
}

func (w *keyWorker) note(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.events = append(w.events, fmt.Sprintf(format, args...))
}

// take returns the events since its last call, after d.
func (w *keyWorker) take(d time.Duration) []string {
	time.Sleep(d)
	w.mu.Lock()
	defer w.mu.Unlock()
	events := w.events
	w.events = nil
	return events
}

func (w *keyWorker) want(d time.Duration, events ...string) {
	w.t.Helper()
	if got := w.take(d); !slices.Equal(got, events) {
		w.t.Errorf("got %q, want %q", got, events)
	}
}

func (w *keyWorker) commit(ops ...kv.Op) {
	w.t.Helper()
	if _, err := w.Node("alpha").KV().Commit(w.t.Context(), kv.Txn().Then(ops...)); err != nil {
		w.t.Fatal(err)
	}
}

func (w *keyWorker) problems() (text string) {
	for _, f := range w.Node("alpha").Status().Findings {
		if f.Level == kithtype.LevelProblem {
			text += f.Text + "\n"
		}
	}
	return text
}

func withKeyWorker(t *testing.T, test func(t *testing.T, w *keyWorker)) {
	withService(t, 1, 256, func(t *testing.T, s *service) {
		w := &keyWorker{service: s}
		node := s.Node("alpha")
		w.keys = kv.Typed(node.KV(), "targets/", w)
		s.wg.Go(func() {
			if err := shard.Each(t.Context(), node, setName, w.keys, w.work); err != nil {
				t.Error(err)
			}
		})
		time.Sleep(5 * time.Second) // it has all shards now
		test(t, w)
	})
}

func TestEachFollowsKeys(t *testing.T) {
	withKeyWorker(t, func(t *testing.T, w *keyWorker) {
		w.commit(w.keys.OpSet("a", "1"), kv.OpSet("other/a", nil))
		w.want(time.Second, "start a=1")
		w.commit(w.keys.OpSet("a", "1"))
		w.want(time.Second)
		w.commit(w.keys.OpSet("a", "2", kv.TTL(time.Minute)))
		w.want(time.Second, "end a=1: shard: the key has changed", "start a=2")
		w.want(time.Minute, "end a=2: shard: the key was deleted")

		w.commit(w.keys.OpSet("a", "rest"))
		w.want(time.Minute, "start a=rest")
		w.commit(w.keys.OpSet("a", "linger"))
		w.want(time.Second, "start a=linger")

		// The next call waits for the last one, and gets the latest value.
		w.commit(w.keys.OpDelete("a"))
		w.want(time.Second)
		w.commit(w.keys.OpSet("a", "3"))
		w.commit(w.keys.OpSet("a", "4"))
		if w.want(30 * time.Second); !strings.Contains(w.problems(), `a key of "tenants"`) {
			t.Errorf("a call that does not stop is not reported: %s", w.problems())
		}
		w.want(30*time.Second, "end a=linger: shard: the key was deleted", "start a=4")
		if problems := w.problems(); problems != "" {
			t.Error(problems)
		}
	})
}

func TestEachRestartsOnlyTheFailedKey(t *testing.T) {
	withKeyWorker(t, func(t *testing.T, w *keyWorker) {
		neighbor := w.keyOf(shard.Of("a", 256))
		w.commit(w.keys.OpSet(neighbor, "1"))
		w.want(time.Second, "start "+neighbor+"=1")

		for value, cause := range map[string]string{"fail": "on purpose", "panic": "panic: on purpose", "garbage": "cannot be decoded", "poison": "in the codec"} {
			w.commit(w.keys.OpSet("a", value))
			starts := w.take(time.Minute)
			if strings.HasSuffix(cause, "on purpose") && (len(starts) < 6 || len(starts) > 8) || slices.ContainsFunc(starts, func(e string) bool { return e != "start a="+value }) {
				t.Errorf("%s: %q", value, starts)
			}
			if p := w.problems(); !strings.Contains(p, `the key "a" of "tenants" has failed`) || !strings.Contains(p, cause) {
				t.Errorf("%s: the problems are %q", value, p)
			}
			if err := w.Node("alpha").CheckReady(t.Context()); err != nil {
				t.Error(err)
			}

			w.commit(w.keys.OpSet("a", "rest")) // the fix does not wait for the pause
			if w.want(10*time.Millisecond, "start a=rest"); w.problems() != "" {
				t.Error(w.problems())
			}
		}

		for i := range 10 {
			w.commit(w.keys.OpSet(fmt.Sprint("bad", i), "fail"))
		}
		if w.take(time.Minute); strings.Count(w.problems(), "has failed") != 3 || !strings.Contains(w.problems(), "7 more") {
			t.Error(w.problems())
		}
	})
}

// Deleting many keys at once overflows the history, so the watch starts over.
func TestEachWithManyKeys(t *testing.T) {
	long.Test(t)
	withKeyWorker(t, func(t *testing.T, w *keyWorker) {
		const many = 20_000
		w.commit(w.keys.OpSet("a", "1"))
		for batch := range many / 100 {
			var ops []kv.Op
			for i := range 100 {
				ops = append(ops, w.keys.OpSet(fmt.Sprint("many/", batch, "/", i), "1"))
			}
			w.commit(ops...)
		}
		if events := w.take(time.Second); len(events) != 1+many {
			t.Fatalf("%d events", len(events))
		}

		w.decodes.Store(0)
		w.commit(w.keys.OpSet("a", "2"))
		if w.want(time.Minute, "end a=1: shard: the key has changed", "start a=2"); w.decodes.Load() != 1 {
			t.Errorf("one change reads %d values", w.decodes.Load())
		}

		w.commit(kv.OpDeletePrefix("targets/many/"))
		events := w.take(time.Minute)
		if len(events) != many || slices.ContainsFunc(events, func(e string) bool { return !strings.HasPrefix(e, "end many/") }) {
			t.Errorf("%d events", len(events))
		}
	})
}

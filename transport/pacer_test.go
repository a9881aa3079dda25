package transport

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// TestPacerChargesRecentSize: a client has as many requests in progress as their replies fit.
func TestPacerChargesRecentSize(t *testing.T) {
	runVirtual(t, Config{}, func(t *testing.T, h *harness) {
		client := h.engine.open(Remote{})
		for id := range uint64(300) {
			client.callPlain(id+1, "picture", Header{"node": "bravo"})
		}
		first := h.dialed.heads(t)
		if n := len(first); n < unknownShare/2 || n > unknownShare {
			t.Fatalf("%d requests of a new function have started", n)
		}

		picture := make([]byte, 10*mebi)
		for _, request := range first {
			h.dialed.deliver(kindReply, request.id, 0, "", picture...)
		}
		synctest.Wait()
		if n := len(h.dialed.heads(t)); n != 6 {
			t.Errorf("%d requests with replies of 10 MiB have started, want 6", n)
		}
	})
}

// TestPacerWaitsForReader: requests wait behind unread replies, up to the time limit that they state.
func TestPacerWaitsForReader(t *testing.T) {
	runVirtual(t, Config{}, func(t *testing.T, h *harness) {
		var calls atomic.Int32
		h.mustHandle("count", func(context.Context, Message) (Message, error) {
			calls.Add(1)
			return Message{}, nil
		})

		stalled, other := h.engine.open(Remote{}), h.engine.open(Remote{})
		stalled.set(nil, h.config.Limits.Backlog)
		stalled.callPlain(1, "count", nil)
		stalled.deliver(kindPlainRequest, 2, 0, "count")
		stalled.deliver(kindRequest, 3, 0, "count")
		stalled.deliver(kindCancel, 3, 0, "")
		if kinds := stalled.kinds(t); !slices.Equal(kinds, []kind{kindError}) {
			t.Errorf("a canceled request gets %v", kinds)
		}

		other.callPlain(1, "count", nil)
		other.expectSubjects(t, "ok")
		time.Sleep(2 * plainTimeout)
		stalled.expectSubjects(t, "not done: timed out")

		stalled.set(nil, 0)
		time.Sleep(time.Second)
		stalled.expectSubjects(t, "ok")
		if n := calls.Load(); n != 2 {
			t.Errorf("the handler ran %d times, want 2", n)
		}
	})
}

// TestPacerWithoutPause: if the engine cannot pause a client, the waiting requests still have a limit.
func TestPacerWithoutPause(t *testing.T) {
	runVirtual(t, Config{Limits: Limits{Backlog: 100 * callOverhead}}, func(t *testing.T, h *harness) {
		stalled := h.engine.open(Remote{})
		stalled.set(nil, h.config.Limits.Backlog)
		for id := range uint64(150) {
			stalled.callPlain(id+1, SubjectPing, nil)
		}
		stalled.expectSubjects(t, slices.Repeat([]string{"not done: overloaded"}, 51)...)

		stalled.set(nil, 0)
		time.Sleep(100 * time.Millisecond)
		stalled.expectSubjects(t, slices.Repeat([]string{"ok"}, 99)...)
	})
}

// TestRouterShares: a client with many slow requests leaves room for others, and gets its own back.
func TestRouterShares(t *testing.T) {
	runVirtual(t, Config{}, func(t *testing.T, h *harness) {
		h.replySizes.note(function{name: "slow"}, 0)
		greedy, other := h.engine.open(Remote{}), h.engine.open(Remote{})
		for id := range uint64(maxStarted + 1) {
			greedy.callPlain(id+1, "slow", Header{"node": "bravo"})
		}
		if n := len(h.dialed.heads(t)); n != maxStarted {
			t.Errorf("%d requests have started", n)
		}
		other.callPlain(1, SubjectPing, Header{"node": "alpha"})
		other.expectSubjects(t, "ok")

		time.Sleep(time.Second + expiryPause)
		if n := len(greedy.heads(t)); n != maxStarted+1 {
			t.Errorf("%d requests have an answer", n)
		}
		greedy.callPlain(1, SubjectPing, Header{"node": "alpha"})
		greedy.expectSubjects(t, "ok")
	})
}

// TestPacerOutlastsHungHandler: requests for which the client no longer waits leave room for others,
// even if their handler does not return.
func TestPacerOutlastsHungHandler(t *testing.T) {
	for name, giveUp := range map[string]func(client *fakeConn, id uint64){
		"plain":      func(client *fakeConn, id uint64) { client.callPlain(id, "hang", nil) },
		"time limit": func(client *fakeConn, id uint64) { client.deliver(kindRequest, id, 1000, "hang") },
		"canceled": func(client *fakeConn, id uint64) {
			client.deliver(kindRequest, id, 0, "hang")
			client.deliver(kindCancel, id, 0, "")
		},
	} {
		t.Run(name, func(t *testing.T) {
			runVirtual(t, Config{}, func(t *testing.T, h *harness) {
				release := make(chan struct{})
				defer close(release)
				h.mustHandle("hang", func(context.Context, Message) (Message, error) {
					<-release
					return Message{}, nil
				}, Concurrency(1))

				client := h.engine.open(Remote{})
				for id := range uint64(2 * unknownShare) {
					giveUp(client, id+1)
					time.Sleep(2 * time.Second)
				}
				client.heads(t)

				client.callPlain(1000, SubjectPing, nil)
				client.expectSubjects(t, "ok")
			})
		})
	}
}

package transport

import (
	"context"
	"maps"
	"testing"
	"testing/synctest"
)

func replyEmpty(context.Context, Message) (Message, error) { return Message{}, nil }

// Clients do not ask for changes.
func TestHandlerListIsWholeByDefault(t *testing.T) {
	runVirtual(t, Config{}, func(t *testing.T, h *harness) {
		_, _ = h.Handle("a", replyEmpty), h.Handle("b", replyEmpty)
		h.Unhandle("a")

		for changes, want := range map[string]string{
			"":  `{"revision":4,"priorities":{"b":50,"kith.handlers":50,"kith.info":50,"kith.ping":50,"kith.subscribed":50}}`,
			"1": `{"revision":4,"priorities":{"b":50},"since":2,"removed":["a"]}`,
		} {
			reply, err := h.Request(t.Context(), "alpha", subjectHandlers, []byte("2"), WithHeader(Header{changesHeader: changes}))
			if err != nil || string(reply.Body) != want {
				t.Errorf("got %s, %v; want %s", reply.Body, err, want)
			}
		}
	})
}

// A peer may always reply with the whole list.
func TestFollowHandlers(t *testing.T) {
	runVirtual(t, Config{}, func(t *testing.T, h *harness) {
		h.followHandlers()
		synctest.Wait()

		for _, step := range []struct {
			reply string
			want  map[string]int
		}{
			{`{"revision":2,"priorities":{"a":1}}`, map[string]int{"a": 1}},
			{`{"revision":5,"priorities":{"b":2,"c":3}}`, map[string]int{"b": 2, "c": 3}},
			{`{"revision":7,"priorities":{"a":0},"since":5,"removed":["b"]}`, map[string]int{"a": 0, "c": 3}},
		} {
			h.dialed.deliver(kindReply, h.dialed.heads(t)[0].id, 0, "", []byte(step.reply)...)
			synctest.Wait()

			got := map[string]int{}
			for _, subject := range []string{"a", "b", "c"} {
				if found, _ := (&search{m: h.Messenger, subject: subject}).appendCandidates(nil, nil); len(found) > 0 {
					got[subject] = found[0].priority
				}
			}
			if !maps.Equal(got, step.want) {
				t.Errorf("after %s: got %v", step.reply, got)
			}
		}
	})
}

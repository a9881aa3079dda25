package transport

import (
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

// The retry does not depend on kindRefused.
func TestSilentRefusalOfPrefix(t *testing.T) {
	runVirtual(t, Config{}, func(t *testing.T, h *harness) {
		first, _ := h.Subscribe("first")
		_, _ = h.Subscribe("excess")
		time.Sleep(time.Minute)
		sent := h.dialed.heads(t)
		h.dialed.deliver(kindSubscribed, sent[0].id, 0, "")

		first.Close()
		time.Sleep(time.Minute)
		if got := h.dialed.heads(t); len(got) != 2 || got[1].kind != kindSubscribe || got[1].id != sent[1].id {
			t.Errorf("got %+v, want the withdrawal and one retry", got)
		}
	})
}

func TestSilentRefusalOfHandler(t *testing.T) {
	const limit = 10
	runVirtual(t, Config{Limits: Limits{Prefixes: limit}}, func(t *testing.T, h *harness) {
		h.SetRoutes([]Route{{Name: "bravo", Endpoint: "there"}, {Name: "alpha", OnDemand: true}})
		for i := range limit {
			if err := h.Handle(strconv.Itoa(i), replyEmpty); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Minute)
		h.dialed.heads(t)

		h.Unhandle("0")
		time.Sleep(time.Minute)
		if got := h.dialed.heads(t); len(got) != 2 || got[1].header()["9"] != "50" {
			t.Errorf("got %+v, want the removal and one retry", got)
		}
	})
}

func TestHubAtLimitTakesChanges(t *testing.T) {
	runVirtual(t, Config{Limits: Limits{Prefixes: 1}}, func(t *testing.T, h *harness) {
		for _, changes := range []Header{{"a": "1"}, {"a": "2"}, {"a": "", "b": "1"}, {subjectCarrier: "7"}} {
			h.accepted.Receive(headOf(t, packet{kind: kindOffer, header: changes}), nil)
			if h.Stats().Refused > 0 {
				t.Fatalf("%v was refused", changes)
			}
		}
	})
}

// A new prefix must not overtake the withdrawal that makes room for it.
func TestPrefixesAreAnnouncedInOrder(t *testing.T) {
	runVirtual(t, Config{}, func(t *testing.T, h *harness) {
		var want, got []string
		for i := range 50 {
			want = append(want, strconv.Itoa(i))
			_, _ = h.Subscribe(want[i])
		}

		synctest.Wait()
		for _, sent := range h.dialed.heads(t) {
			got = append(got, string(sent.subject))
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %q", got)
		}
	})
}

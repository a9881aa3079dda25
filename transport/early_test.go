package transport

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestMessagesWaitDuringSetUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		setUp, end := context.WithCancel(t.Context())
		defer end()
		h := newHarness(t, Config{SetUp: setUp, Limits: Limits{Inbound: 8}})
		send := func(subject string, body byte) { h.accepted.deliver(kindSend, 0, 0, subject, body) }

		var got []byte
		record := func(_ context.Context, m Message) (Message, error) {
			got = append(got, m.Body...)
			return Message{}, nil
		}

		send("never", 0)
		for body := range byte(4) { // the last one exceeds the limit
			send("early", body)
		}
		h.accepted.deliver(kindRequest, 1, 0, "early")
		if kinds := h.accepted.kinds(t); !slices.Contains(kinds, kindError) {
			t.Errorf("a request has got %v, want a refusal", kinds)
		}

		if err := h.Handle("early", record, Concurrency(1)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		send("early", 9)

		end()
		time.Sleep(time.Second)
		send("late", 8)
		for _, subject := range []string{"never", "late"} {
			if err := h.Handle(subject, record); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second)

		if want := []byte{0, 1, 2, 9}; !slices.Equal(got, want) {
			t.Errorf("the handlers have got %v, want %v", got, want)
		}
		if stats, want := h.OneWayStats(), (OneWayStats{Failed: 3, Unhandled: 3}); stats != want || h.inbound.Load() != 0 {
			t.Errorf("got %+v and %d waiting bytes, want %+v", stats, h.inbound.Load(), want)
		}
	})
}

func TestWaitingMessagesAreBounded(t *testing.T) {
	runVirtual(t, Config{SetUp: context.Background()}, func(t *testing.T, h *harness) {
		for range defaultQueue + 1 {
			h.accepted.deliver(kindSend, 0, 0, "early")
		}
		if failed := h.OneWayStats().Failed; failed != 1 {
			t.Errorf("%d messages have failed, want 1", failed)
		}
	})
}

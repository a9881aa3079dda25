package transport

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"
)

// drain returns the topics that wait in a subscription, and "lag PEER" for each LagError.
func drain(t *testing.T, s *Subscription) (all []string) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()

	for m, err := range s.All(ctx) {
		if lag, ok := errors.AsType[*LagError](err); ok {
			m.Subject = "lag " + lag.Peer
		}
		all = append(all, m.Subject)
	}
	return all
}

func TestWhichTopicsMatch(t *testing.T) {
	topics := []string{"a", "a.", "a.1", "a.17", "a/1", "a:1", "a-1"}
	for _, tt := range []struct {
		topic  string
		option SubscribeOption
		want   []string
	}{
		{"", Prefix(), topics},
		{"a", nil, []string{"a"}},
		{"a.1", nil, []string{"a.1"}},
		{"a-", nil, nil},
		{"a.", Prefix(), []string{"a.", "a.1", "a.17"}},
		{"a/", Prefix(), []string{"a/1"}},
		{"a:", Prefix(), []string{"a:1"}},
		{"a.", Exact(), []string{"a."}},
		{"a.1", Prefix(), []string{"a.1", "a.17"}},
	} {
		runVirtual(t, Config{}, func(t *testing.T, h *harness) {
			s, _ := h.Subscribe(tt.topic, tt.option)
			for _, topic := range topics {
				h.dialed.deliver(kindPublish, 0, 0, topic)
			}
			if got := drain(t, s); !slices.Equal(got, tt.want) {
				t.Errorf("the subscriber of %q gets %q, want %q", tt.topic, got, tt.want)
			}
		})
	}
}

// A user's name, which may be empty or end in a dot, must not widen a subscription.
func TestAmbiguousTopicIsRefused(t *testing.T) {
	runVirtual(t, Config{}, func(t *testing.T, h *harness) {
		for _, topic := range []string{"", "inbox/", "inbox/j.", "inbox:"} {
			_, err := h.Subscribe(topic, Buffer(1))
			if !errors.Is(err, ErrSubject) || !strings.Contains(err.Error(), "transport.Prefix()") || !strings.Contains(err.Error(), "transport.Exact()") {
				t.Errorf("%q: got %v", topic, err)
			}
		}
	})
}

// The peer confirms the subscription after one second, and then publishes.
func TestPublicationsBeforeConfirmation(t *testing.T) {
	complete, lagged := []string{"news"}, []string{"lag bravo", "news"}
	for name, tt := range map[string]struct {
		value  uint32
		header Header
		ready  string // when Ready is called
		want   []string
	}{
		"it has never published":      {want: complete},
		"it has published":            {value: hasCarried, want: lagged},
		"since Subscribe, perhaps":    {value: hasCarried, header: Header{quietHeader: "999"}, want: lagged},
		"only before Subscribe":       {value: hasCarried, header: Header{quietHeader: "1001"}, want: complete},
		"an invalid header":           {value: hasCarried, header: Header{quietHeader: "99999999999999999"}, want: lagged},
		"Ready comes later":           {value: hasCarried, ready: "after", want: complete},
		"Ready waits beside a reader": {value: hasCarried, ready: "meanwhile", want: complete},
		"Ready has failed":            {value: hasCarried, ready: "in vain", want: lagged},
	} {
		t.Run(name, func(t *testing.T) {
			runVirtual(t, Config{}, func(t *testing.T, h *harness) {
				s, _ := h.Subscribe("news", Buffer(1))
				time.AfterFunc(time.Second, func() {
					id := h.dialed.heads(t)[0].id
					head, _ := packet{kind: kindSubscribed, id: id, value: tt.value, header: tt.header}.appendHead(nil)
					h.dialed.Receive(head, nil)
					h.dialed.deliver(kindPublish, 0, 0, "news")
				})

				ctx, cancel := context.WithTimeout(t.Context(), time.Second/2)
				defer cancel()
				switch <-ctx.Done(); tt.ready {
				case "in vain":
					_ = s.Ready(ctx)
				case "meanwhile":
					go s.Ready(t.Context())
				case "after":
					time.Sleep(time.Second)
					_ = s.Ready(t.Context())
				}

				if got := drain(t, s); !slices.Equal(got, tt.want) {
					t.Errorf("got %q, want %q", got, tt.want)
				}
			})
		})
	}
}

func TestConnectionEndsBeforeConfirmation(t *testing.T) {
	runVirtual(t, Config{}, func(t *testing.T, h *harness) {
		s, _ := h.Subscribe("news")
		time.Sleep(time.Second)
		h.dialed.Closed(ErrPeerRestarted)

		if got := drain(t, s); !slices.Equal(got, []string{"lag bravo"}) {
			t.Errorf("got %q", got)
		}
	})
}

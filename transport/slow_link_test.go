package transport_test

import (
	"bytes"
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/zmtp"
)

// onSlowLink runs f in virtual time, with two messengers that have 10 MB/s and 20 ms between them.
func onSlowLink(t *testing.T, f func(t *testing.T, alpha, bravo *transport.Messenger)) {
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		defer network.Close()
		network.SetDefault(memnet.Conditions{Delay: 20 * time.Millisecond, Bandwidth: 10_000_000})

		list := []transport.Address{{Name: "alpha", Endpoint: "tcp://10.0.0.1:7000"}, {Name: "bravo", Endpoint: "tcp://10.0.0.2:7000"}}
		var both []*transport.Messenger
		for i, a := range list {
			host := network.Host(netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}))
			m, err := transport.New(transport.Config{Name: a.Name, Engine: zmtp.New(zmtp.Config{Endpoint: a.Endpoint, Network: host})})
			noError(t, err)
			defer m.Close()
			m.SetPeers(list)
			both = append(both, m)
		}

		noError(t, both[0].Peer("bravo").Await(t.Context()))
		noError(t, both[1].Peer("alpha").Await(t.Context()))
		f(t, both[0], both[1])
	})
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fetch has alpha ask bravo for replies of this size, and returns when bravo has begun to send them.
func fetch(t *testing.T, alpha, bravo *transport.Messenger, count, size int) (wait func()) {
	body := make([]byte, size)
	noError(t, bravo.Handle("fetch", func(context.Context, transport.Message) (transport.Message, error) {
		return transport.Message{Body: body}, nil
	}))

	var callers sync.WaitGroup
	for range count {
		callers.Go(func() {
			if reply, err := alpha.Request(t.Context(), "bravo", "fetch", nil); err != nil || len(reply.Body) != size {
				t.Errorf("a reply has %d of %d bytes: %v", len(reply.Body), size, err)
			}
		})
	}
	time.Sleep(50 * time.Millisecond)
	return callers.Wait
}

// record returns a handler that passes on the bodies that it gets.
func record(bodies chan<- []byte) transport.Handler {
	return func(_ context.Context, m transport.Message) (transport.Message, error) {
		bodies <- m.Body
		return transport.Message{}, nil
	}
}

func TestRepliesDropNoPublications(t *testing.T) {
	for _, count := range []int{1, 200} {
		onSlowLink(t, func(t *testing.T, alpha, bravo *transport.Messenger) {
			sub, err := alpha.Subscribe("news")
			noError(t, err)
			noError(t, sub.Ready(t.Context()))

			defer fetch(t, alpha, bravo, count, 20_000_000/count)()
			if reached, err := bravo.Publish(t.Context(), "news", nil); reached != 1 || err != nil {
				t.Errorf("beside %d replies, a publication reaches %d subscribers: %v", count, reached, err)
			}
		})
	}
}

func TestSmallReplyOvertakesLargeOne(t *testing.T) {
	onSlowLink(t, func(t *testing.T, alpha, bravo *transport.Messenger) {
		defer fetch(t, alpha, bravo, 1, 20_000_000)()

		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		_, err := alpha.Request(ctx, "bravo", transport.SubjectPing, nil)
		noError(t, err)
	})
}

func TestCallerReusesBuffer(t *testing.T) {
	onSlowLink(t, func(t *testing.T, alpha, bravo *transport.Messenger) {
		got := make(chan []byte, 8)
		noError(t, bravo.Handle("keep", record(got), transport.Concurrency(1)))
		sub, err := bravo.Subscribe("keep")
		noError(t, err)
		noError(t, sub.Ready(t.Context()))
		go func() {
			for m := range sub.All(t.Context()) {
				got <- m.Body
			}
		}()

		for name, call := range map[string]func([]byte){
			"Send":    func(b []byte) { alpha.Send(t.Context(), "bravo", "keep", b) },
			"Publish": func(b []byte) { alpha.Publish(t.Context(), "keep", b) },
			"Request that is canceled": func(b []byte) {
				ctx, cancel := context.WithCancel(t.Context())
				time.AfterFunc(time.Millisecond, cancel)
				alpha.Request(ctx, "bravo", "keep", b)
			},
			"RequestAll": func(b []byte) {
				replies := alpha.RequestAll(t.Context(), "keep", b, transport.To("bravo"))
				clear(b)
				for range replies {
				}
			},
		} {
			for _, size := range []int{10, 20_000, 5 << 20} {
				buffer := bytes.Repeat([]byte("x"), size)
				call(buffer)
				clear(buffer)
				if n := bytes.Count(<-got, []byte("x")); n != size {
					t.Errorf("%s: %d of %d bytes arrive unchanged", name, n, size)
				}
			}
		}
	})
}

func TestSerialHandlerReusesBuffer(t *testing.T) {
	onSlowLink(t, func(t *testing.T, alpha, bravo *transport.Messenger) {
		buffer := make([]byte, 3<<20)
		last := len(buffer) - 1
		noError(t, bravo.Handle("mark", func(_ context.Context, m transport.Message) (transport.Message, error) {
			buffer[last] = m.Body[0]
			return transport.Message{Body: buffer}, nil
		}, transport.Concurrency(1)))

		var callers sync.WaitGroup
		for i := range byte(3) {
			callers.Go(func() {
				if reply, err := alpha.Request(t.Context(), "bravo", "mark", []byte{i}); err != nil || reply.Body[last] != i {
					t.Errorf("request %d does not get its reply: %v", i, err)
				}
			})
		}
		callers.Wait()
	})
}

func TestDrainDeliversWhatWasSent(t *testing.T) {
	onSlowLink(t, func(t *testing.T, alpha, bravo *transport.Messenger) {
		got := make(chan []byte, 1)
		noError(t, alpha.Handle("last", record(got)))
		wait := fetch(t, alpha, bravo, 1, 12_000_000)
		noError(t, bravo.Send(t.Context(), "alpha", "last", make([]byte, 16_000_000)))

		bravo.Drain(t.Context())
		bravo.Close()
		wait()
		if len(got) == 0 {
			t.Error("the last message is lost")
		}
	})
}

func TestDrainHandlesAcceptedMessages(t *testing.T) {
	onSlowLink(t, func(t *testing.T, alpha, bravo *transport.Messenger) {
		var handled atomic.Int64
		noError(t, bravo.Handle("note", func(context.Context, transport.Message) (transport.Message, error) {
			time.Sleep(5 * time.Millisecond)
			handled.Add(1)
			return transport.Message{}, nil
		}, transport.Concurrency(1)))

		var stopping sync.WaitGroup
		stopping.Go(func() {
			time.Sleep(100500 * time.Microsecond)
			bravo.Drain(t.Context())
			if err := bravo.Send(t.Context(), "bravo", "note", nil); !errors.Is(err, transport.ErrUnreachable) {
				t.Errorf("a node that drains sends to itself: %v", err)
			}
			bravo.Close()
		})

		var sent int64
		for ; ; sent++ {
			if err := alpha.Send(t.Context(), "bravo", "note", nil, transport.FailFast()); err != nil {
				if !errors.Is(err, transport.ErrUnreachable) || outcome.Of(err) != outcome.NotDone {
					t.Error(err)
				}
				break
			}
			time.Sleep(time.Millisecond)
		}

		stopping.Wait()
		if handled.Load() != sent {
			t.Errorf("%d of %d messages are handled", handled.Load(), sent)
		}
	})
}

func TestDrainHandlesFirstMessageInFlight(t *testing.T) {
	onSlowLink(t, func(t *testing.T, alpha, bravo *transport.Messenger) {
		got := make(chan []byte, 1)
		noError(t, bravo.Handle("note", record(got)))
		noError(t, alpha.Send(t.Context(), "bravo", "note", nil))

		bravo.Drain(t.Context())
		bravo.Close()
		if len(got) == 0 {
			t.Error("the message is lost")
		}
	})
}

func TestIdleDrainTakesOneRoundTrip(t *testing.T) {
	onSlowLink(t, func(t *testing.T, alpha, bravo *transport.Messenger) {
		fetch(t, alpha, bravo, 1, 1)()
		noError(t, alpha.Send(t.Context(), "bravo", "fetch", nil))
		time.Sleep(time.Minute)

		begun := time.Now()
		bravo.Drain(t.Context())
		if took := time.Since(begun); took > 50*time.Millisecond {
			t.Errorf("Drain takes %v", took)
		}
	})
}

func TestShutdownLeavesStuckHandler(t *testing.T) {
	onSlowLink(t, func(t *testing.T, alpha, bravo *transport.Messenger) {
		stuck := make(chan []byte)
		noError(t, bravo.Handle("stuck", record(stuck)))
		noError(t, alpha.Send(t.Context(), "bravo", "stuck", nil))
		time.Sleep(time.Second)

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		noError(t, bravo.Shutdown(ctx))
		if state, running := alpha.Peer("bravo").Status().State, bravo.Running(); state != transport.Down || !slices.Equal(running, []string{"stuck"}) {
			t.Errorf("the peer is %v, and runs %q", state, running)
		}
		<-stuck
	})
}

func TestDrainRequestsLeavesLateMessagesToDrain(t *testing.T) {
	onSlowLink(t, func(t *testing.T, alpha, bravo *transport.Messenger) {
		var handled atomic.Int64
		noError(t, bravo.Handle("note", func(ctx context.Context, m transport.Message) (transport.Message, error) {
			if string(m.Body) == "stuck" {
				<-ctx.Done()
			}
			time.Sleep(time.Second)
			handled.Add(1)
			return m, nil
		}))
		noError(t, alpha.Send(t.Context(), "bravo", "note", []byte("stuck")))
		noError(t, alpha.Send(t.Context(), "bravo", "note", nil))
		time.Sleep(100 * time.Millisecond)

		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if bravo.DrainRequests(ctx); handled.Load() != 1 || ctx.Err() == nil {
			t.Errorf("DrainRequests returns after %d messages, with the context error %v", handled.Load(), ctx.Err())
		}
		if _, err := alpha.Request(t.Context(), "bravo", "note", nil); !errors.Is(err, transport.ErrUnreachable) {
			t.Errorf("a new request: %v", err)
		}

		noError(t, alpha.Send(t.Context(), "bravo", "note", nil, transport.FailFast()))
		noError(t, bravo.Send(t.Context(), "bravo", "note", nil))
		time.Sleep(100 * time.Millisecond)
		if bravo.Drain(t.Context()); handled.Load() != 3 {
			t.Errorf("Drain returns after %d messages, want 3", handled.Load())
		}
	})
}

package enginetest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/kith-go/kith/transport"
)

func (f *fleet) subscribe(n *fleetNode, prefix string, opts ...transport.SubscribeOption) *transport.Subscription {
	f.Helper()
	sub, err := n.Subscribe(prefix, opts...)
	f.must(err)
	f.must(sub.Ready(f.ctx()))
	return sub
}

func (f *fleet) publish(n *fleetNode, body string) {
	f.Helper()
	_, err := n.Publish(f.Context(), "news", []byte(body), transport.WithHeader(transport.Header{"from": "a program"}))
	f.must(err)
}

// expect checks the next element of a subscription.
func (f *fleet) expect(sub *transport.Subscription, from *fleetNode, body string) {
	f.Helper()
	m, err := sub.Next(f.ctx())
	if err != nil || m.Peer != from.name || string(m.Body) != body || m.Subject != "news" || len(m.Header) != 1 || m.Header["from"] != "a program" {
		f.Fatalf("got %+v, %v; want %q of %s", m, err, body, from.name)
	}
}

// drain returns the bodies that wait in a subscription, with "lag" for each series of gaps.
func drain(sub *transport.Subscription) (got []string) {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	for {
		m, err := sub.Next(ended)
		switch _, lagged := errors.AsType[*transport.LagError](err); {
		case err == nil:
			got = append(got, string(m.Body))
		case !lagged:
			return got
		case len(got) == 0 || got[len(got)-1] != "lag":
			got = append(got, "lag")
		}
	}
}

// checkPublications checks that every node gets the publications of every node once and in order.
func checkPublications(f *fleet) {
	f.Helper()
	var subs []*transport.Subscription
	for _, n := range f.nodes {
		subs = append(subs, f.subscribe(n, "new", transport.Prefix()))
	}
	other := f.subscribe(f.nodes[len(f.nodes)-1], "weather")

	for _, n := range f.nodes {
		f.publish(n, "one")
		f.publish(n, "two")
		for _, sub := range subs {
			f.expect(sub, n, "one")
			f.expect(sub, n, "two")
		}
	}

	time.Sleep(untilIdle)
	for _, sub := range append(subs, other) {
		if rest := drain(sub); rest != nil {
			f.Errorf("the subscription of %q has also got %v", sub.Prefix(), rest)
		}
	}
}

func TestFleetPublications(t *testing.T) {
	withFleet(t, 8, func(f *fleet) {
		dials := f.net.Stats().Dials
		checkPublications(f)
		if more := f.net.Stats().Dials - dials; more > 0 {
			f.Errorf("publications have opened %d connections", more)
		}
	})
}

func TestSlowSubscriberInFleet(t *testing.T) {
	withFleet(t, 6, func(f *fleet) {
		publisher := f.nodes[3]
		slow, fast := f.subscribe(f.nodes[4], "", transport.Prefix()), f.subscribe(f.nodes[5], "", transport.Prefix())
		f.nodes[4].host.Pause()

		const count = 200
		body := string(make([]byte, 64<<10))
		for range count {
			begun := time.Now()
			f.publish(publisher, body)
			if f.expect(fast, publisher, body); time.Since(begun) > 5*time.Millisecond {
				f.Fatalf("a publication took %v", time.Since(begun))
			}
		}

		f.nodes[4].host.Resume()
		var got, lost uint64
		for got+lost < count {
			_, err := slow.Next(f.ctx())
			if lag, ok := errors.AsType[*transport.LagError](err); ok {
				lost += lag.Lost
				continue
			}
			f.must(err)
			got++
		}
		if lost == 0 || got+lost != count {
			f.Errorf("the slow subscriber got %d and lost %d of %d", got, lost, count)
		}
	})
}

func TestPublisherFasterThanItsHub(t *testing.T) {
	withFleet(t, 5, func(f *fleet) {
		sub, publisher := f.subscribe(f.nodes[4], "", transport.Prefix()), f.nodes[3]
		body := make([]byte, 64<<10)
		const count = 400
		accepted := 0
		for range count {
			reached, err := publisher.Publish(f.Context(), "news", body)
			f.must(err)
			accepted += reached
		}
		time.Sleep(time.Second)

		var got, lost int
		for sub.Waiting() > 0 {
			_, err := sub.Next(f.ctx())
			if lag, ok := errors.AsType[*transport.LagError](err); ok {
				lost += int(lag.Lost)
			} else {
				got++
			}
		}
		if accepted == count || got > accepted || got+lost != count {
			f.Errorf("of %d, %d were accepted, %d arrived and %d are reported as lost", count, accepted, got, lost)
		}
	})
}

// Hubs crash, restart, pause, lose connections and are replaced. No publication arrives twice, and
// there is a LagError wherever some are missing.
func TestFleetPublicationsWithFaults(t *testing.T) {
	for seed := range uint64(10) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withFleet(t, 7, func(f *fleet) { publishWithFaults(f, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func publishWithFaults(f *fleet, random *rand.Rand) {
	publisher, sub := f.nodes[5], f.subscribe(f.nodes[6], "", transport.Prefix())
	sent := 0
	publishFor := func(d time.Duration) {
		for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
			sent++
			f.publish(publisher, strconv.Itoa(sent))
		}
	}

	for range 8 {
		hub, length := random.IntN(hubs), time.Duration(random.IntN(4000))*time.Millisecond
		switch random.IntN(4) {
		case 0:
			f.kill(f.nodes[hub])
			publishFor(length)
			f.start(hub).SetRoutes(f.routes)
		case 1:
			f.nodes[hub].host.Pause()
			publishFor(length)
			f.nodes[hub].host.Resume()
		case 2:
			f.net.Cut(fleetAddr(hub), fleetAddr(5+random.IntN(2)))
			publishFor(length)
			f.net.Heal()
		case 3:
			f.routes[3].OnDemand = !f.routes[3].OnDemand
			f.announce()
		}
		publishFor(time.Duration(random.IntN(2000)) * time.Millisecond)
	}
	publishFor(10 * time.Second)

	seen, last, lagged := map[int]bool{}, 0, false
	for _, body := range drain(sub) {
		n, err := strconv.Atoi(body)
		if err != nil {
			lagged = true
			continue
		}
		if seen[n] || n != last+1 && !lagged {
			f.Fatalf("%d follows %d; seen before: %t, after a LagError: %t", n, last, seen[n], lagged)
		}
		seen[n], last, lagged = true, n, false
	}
	if last != sent {
		f.Errorf("the last publication is %d, want %d", last, sent)
	}
}

// A subscriber that was cut off from a hub learns of the gap when it is back, not only before.
func TestGapAfterReconnection(t *testing.T) {
	withFleet(t, 5, func(f *fleet) {
		sub := f.subscribe(f.nodes[4], "", transport.Prefix())
		f.net.Isolate(fleetAddr(4))
		time.Sleep(5 * time.Second)
		drain(sub)

		f.publish(f.nodes[3], "missed")
		time.Sleep(time.Second)
		f.net.Heal()
		time.Sleep(5 * time.Second)
		if got := fmt.Sprint(drain(sub)); got != "[lag]" {
			f.Errorf("got %v", got)
		}
	})
}

// Hubs that are replaced by others are left without a gap, and their connections are closed.
func TestFormerHubIsClosedQuietly(t *testing.T) {
	withFleet(t, 6, func(f *fleet) {
		f.routes[3].OnDemand = false
		f.announce()
		sub := f.subscribe(f.nodes[5], "", transport.Prefix())
		f.must(f.nodes[3].Handle("sum", echo))

		f.routes[3].OnDemand = true
		f.announce()
		time.Sleep(untilIdle)
		f.checkIdle()

		f.publish(f.nodes[3], "still there")
		f.expect(sub, f.nodes[3], "still there")
		f.call(f.nodes[5], "sum")
	})
}

// Hubs and other nodes subscribe to one topic, and get it from each other.
func TestFleetExactTopic(t *testing.T) {
	withFleet(t, 5, func(f *fleet) {
		var subs []*transport.Subscription
		for _, n := range f.nodes {
			subs = append(subs, f.subscribe(n, "news", transport.Exact(), transport.Buffer(1)))
		}

		for _, n := range f.nodes {
			_, err := n.Publish(f.Context(), "newsletter", nil)
			f.must(err)
			f.publish(n, "one")
			for _, sub := range subs {
				f.expect(sub, n, "one")
			}
		}
	})
}

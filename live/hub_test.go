package live_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/live"
)

func TestEventsReachTheirTopicsOnce(t *testing.T) {
	runSite(t, siteOptions{}, func(s *site) {
		ann := s.open("alpha", "ann", "news", "ann")
		bob := s.open("bravo", "bob", "news")

		s.must(s.hub("charlie").Publish(s.ctx,
			live.Event{Topics: []string{"ann"}, Name: "order.paid", Data: "7"},
			live.Event{Topics: []string{"ann", "news", "news"}, Data: "both"},
			live.Event{Topics: []string{"an", "ann/", "*"}, Data: "neither"},
		))
		s.publish("alpha", "bob", "last")

		s.expect(ann, reload, "order.paid: 7", "both")
		s.expect(bob, reload, "both", "last")
	})
}

func TestHubsWithOtherNamesShareNothing(t *testing.T) {
	runSite(t, siteOptions{}, func(s *site) {
		b := s.open("alpha", "news")
		other, err := live.New(s.Node("alpha"), hubName+"2")
		s.must(err)

		s.must(other.Publish(s.ctx, live.Event{Topics: []string{"news"}, Data: "other"}))
		s.publish("alpha", "news", "own")
		s.expect(b, reload, "own")
	})
}

func TestTextStaysText(t *testing.T) {
	runSite(t, siteOptions{}, func(s *site) {
		b := s.open("bravo", "t")
		texts := []string{"{\n  \"indented\": true\n}", "hello\n\nevent: paid\ndata: 100", "", " é\x01\n", ": no comment"}
		s.publish("alpha", "t", texts...)
		s.publish("alpha", "t", "a\r\nb\rid: c\r\r")

		s.expect(b, slices.Concat([]string{reload}, texts, []string{"a\nb\nid: c\n\n"})...)
	})
}

// The refusals need no majority, and quote nothing private.
func TestInvalidCallsAreRefusedAtOnce(t *testing.T) {
	secret := []string{"secret"}
	valid := live.Event{Topics: secret, Data: "secret"}
	tests := map[string]struct {
		events []live.Event
		want   error
	}{
		"no topic":        {[]live.Event{valid, {Data: "secret"}}, kv.ErrInvalid},
		"empty topic":     {[]live.Event{{Topics: []string{"secret", ""}}}, kv.ErrInvalid},
		"break in a name": {[]live.Event{{Topics: secret, Name: "a\ndata:secret"}}, kv.ErrInvalid},
		"reload":          {[]live.Event{{Topics: secret, Name: "reload"}}, kv.ErrInvalid},
		"denied":          {[]live.Event{{Topics: secret, Name: "denied"}}, kv.ErrInvalid},
		"error":           {[]live.Event{{Topics: secret, Name: "error"}}, kv.ErrInvalid},
		"binary data":     {[]live.Event{{Topics: secret, Data: "secret\xff"}}, kv.ErrInvalid},
		"NUL":             {[]live.Event{valid, {Topics: secret, Data: "secret\x00"}}, kv.ErrInvalid},
		"large data":      {[]live.Event{{Topics: secret, Data: strings.Repeat("x", live.MaxBytes-5)}}, kv.ErrTooLarge},
		"many topics":     {[]live.Event{{Topics: slices.Repeat(secret, live.MaxBytes)}}, kv.ErrTooLarge},
		"many events":     {slices.Repeat([]live.Event{valid}, live.MaxEvents+1), kv.ErrTooLarge},
	}

	runSite(t, siteOptions{}, func(s *site) {
		s.Partition([]string{"alpha"})
		hub, began := s.hub("alpha"), time.Now()
		check := func(name string, err, want error) {
			if !errors.Is(err, want) || kith.OutcomeOf(err) != kith.NotDone || strings.Contains(err.Error(), "secret") {
				s.t.Errorf("%s: got %v, want %v", name, err, want)
			}
		}

		for name, test := range tests {
			check(name, hub.Publish(s.ctx, test.events...), test.want)
			_, err := hub.Commit(s.ctx, kv.Txn(), test.events...)
			check(name+" in Commit", err, test.want)
		}
		check("Disconnect", hub.Disconnect(s.ctx, "secret", ""), kv.ErrInvalid)
		_, err := hub.Commit(s.ctx, nil, valid)
		check("nil transaction", err, kv.ErrInvalid)

		s.must(hub.Publish(s.ctx))
		s.must(hub.Disconnect(s.ctx))
		if took := time.Since(began); took > 0 {
			s.t.Errorf("the calls took %v", took)
		}
	})
}

func TestLargestCallsArrive(t *testing.T) {
	runSite(t, siteOptions{}, func(s *site) {
		b := s.open("bravo", "t")
		large := strings.Repeat("\n", live.MaxBytes-len("t"))
		many := make([]string, live.MaxEvents)
		for i := range many {
			many[i] = fmt.Sprint(i)
		}

		s.publish("alpha", "t", large)
		s.publish("alpha", "t", many...)
		s.expect(b, append([]string{reload, large}, many...)...)
	})
}

func TestNewRejectsBadArguments(t *testing.T) {
	runSite(t, siteOptions{}, func(s *site) {
		check := func(node *kith.Node, name string, opts ...live.Option) {
			if _, err := live.New(node, name, opts...); !errors.Is(err, kv.ErrInvalid) {
				s.t.Errorf("name %q: got %v, want ErrInvalid", name, err)
			}
		}

		node := s.Node("alpha")
		check(nil, "nil node")
		check(node, "")
		check(node, "\xff")
		check(node, strings.Repeat("x", 129))
		check(node, "nil keyring", live.Encrypt(nil))
		check(node, "zero keyring", live.Encrypt(new(kv.Keyring)))
	})
}

func TestCommitPublishesOnlyIfTheConditionsHold(t *testing.T) {
	runSite(t, siteOptions{}, func(s *site) {
		b := s.open("bravo", "t")
		txn := kv.Txn().If(kv.IfAbsent().Of("order")).Then(kv.OpSet("order", nil)).Else(kv.OpGet("order"))
		event := live.Event{Topics: []string{"t"}, Data: "created"}

		first, err := s.hub("alpha").Commit(s.ctx, txn, event)
		if err != nil || !first.Succeeded || len(first.Results) != 1 {
			s.t.Fatalf("got %+v, %v", first, err)
		}
		second, err := s.hub("alpha").Commit(s.ctx, txn, event)
		if err != nil || second.Succeeded || second.Failed.Index != 0 || second.Results[0].Revision != first.Revision {
			s.t.Fatalf("got %+v, %v", second, err)
		}
		s.expect(b, reload, "created")
	})
}

// The transaction has spare capacity, into which concurrent calls must not put their events.
func TestCommitLeavesTheTransactionAlone(t *testing.T) {
	runSite(t, siteOptions{}, func(s *site) {
		b := s.open("bravo", "t")
		txn := kv.Txn()
		for range 3 {
			txn.Then(kv.OpSet("session", nil, kv.Ephemeral())) // opening the session lets the calls overlap
		}

		var calls sync.WaitGroup
		for _, data := range []string{"1", "2"} {
			calls.Go(func() {
				if _, err := s.hub("alpha").Commit(s.ctx, txn, live.Event{Topics: []string{"t"}, Data: data}); err != nil {
					s.t.Error(err)
				}
			})
		}
		calls.Wait()
		_, err := s.Node("alpha").KV().Commit(s.ctx, txn)
		s.must(err)

		time.Sleep(time.Second)
		if got := slices.Sorted(slices.Values(b.received())); !slices.Equal(got, []string{"1", "2", reload}) {
			s.t.Errorf("got %q", got)
		}
	})
}

func TestEventsDoNotAddUpInTheQuota(t *testing.T) {
	runSite(t, siteOptions{}, func(s *site) {
		s.must(s.Node("alpha").SetLimits(s.ctx, kith.Limits{StateBytes: 1 << 20}))
		for i := range 100 {
			s.publish("alpha", fmt.Sprint("topic", i), strings.Repeat("x", 16000))
		}

		page, err := s.Node("alpha").KV().List(s.ctx, "")
		if err != nil || len(page.Entries) != 1 || page.Entries[0].Key != hubKey {
			s.t.Errorf("got %d keys, %v", len(page.Entries), err)
		}
	})
}

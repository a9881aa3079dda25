package live_test

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/live"
)

const denied = "denied: "

// session is the session of the user ann.
type session struct {
	ended atomic.Bool
	// afterCheck runs between a successful check and Serve, unless it is nil.
	afterCheck func(*site)
	// timed makes the handler set CheckBegan.
	timed bool
}

func (a *session) site() siteOptions {
	return siteOptions{handler: func(s *site, _ *kith.Node, hub *live.Hub, w http.ResponseWriter, r *http.Request) {
		var stream live.Stream
		if a.timed {
			stream.CheckBegan = time.Now()
		}
		if !a.ended.Load() {
			stream.Topics = []string{"ann", "news"}
			if a.afterCheck != nil {
				a.afterCheck(s)
			}
		}
		hub.Serve(w, r, stream)
	}}
}

// signOut ends the session, and then publishes an event that ann must not get.
func (a *session) signOut(s *site) {
	a.ended.Store(true)
	hub := s.hub("alpha")
	err := errors.Join(hub.Disconnect(s.ctx, "ann"), hub.Publish(s.ctx, live.Event{Topics: []string{"news"}, Data: "private"}))
	if err != nil {
		s.t.Error(err)
	}
}

func TestSignOutEndsTheStreamForGood(t *testing.T) {
	long.Test(t)
	var ann session
	runSite(t, ann.site(), func(s *site) {
		b := s.open("bravo")
		s.publish("alpha", "ann", "before")
		ann.signOut(s)

		time.Sleep(time.Minute)
		s.expect(b, reload, "before", denied)
		if n := s.requests.Load(); n != 2 || b.retry < 7*24*time.Hour {
			s.t.Errorf("%d requests, and the next one in %v", n, b.retry)
		}
	})
}

func TestSignOutBetweenCheckAndServe(t *testing.T) {
	long.Test(t)
	tests := map[string]func(*site){
		"remembered": func(*site) {},
		"forgotten":  func(s *site) { s.overflowRing("busy") },
		"key deleted": func(s *site) {
			if _, err := s.Node("alpha").KV().Delete(s.ctx, hubKey); err != nil {
				s.t.Error(err)
			}
		},
	}
	for name, then := range tests {
		t.Run(name, func(t *testing.T) {
			var ann session
			ann.afterCheck = func(s *site) {
				ann.signOut(s)
				then(s)
				time.Sleep(time.Second)
			}
			runSite(t, ann.site(), func(s *site) {
				b := s.open("bravo")
				s.publish("alpha", "news", "private too")
				time.Sleep(2 * time.Second)
				s.expect(b, reload, denied)
			})
		})
	}
}

func TestSignOutBetweenCheckAndServeOfAReconnect(t *testing.T) {
	var ann session
	runSite(t, ann.site(), func(s *site) {
		b := s.visited()
		s.publish("alpha", "ann", "before")
		ann.afterCheck = ann.signOut

		s.keepOpen(b, "bravo")
		time.Sleep(2 * time.Second)
		s.expect(b, reload, "before", denied)
	})
}

func TestAdmittedTabsMissNothingAtDisconnect(t *testing.T) {
	long.Test(t)
	runSite(t, siteOptions{}, func(s *site) {
		ann, bob := s.open("bravo", "ann", "news"), s.open("bravo", "bob", "news")
		s.must(s.hub("alpha").Disconnect(s.ctx, "ann", "eve"))
		s.publish("alpha", "news", "1")

		time.Sleep(time.Minute)
		s.expect(ann, reload, "1")
		s.expect(bob, reload, "1")
		if n := s.requests.Load(); n != 3 {
			s.t.Errorf("%d requests, want a second one only from ann", n)
		}
	})
}

func TestSignOutDuringASlowCheck(t *testing.T) {
	long.Test(t)
	for name, tabOf := range map[string]func(*site, ...string) *tab{
		"new stream": func(*site, ...string) *tab { return newTab() },
		"reconnect":  (*site).visited,
	} {
		t.Run(name, func(t *testing.T) {
			ann := session{timed: true}
			runSite(t, ann.site(), func(s *site) {
				b := tabOf(s)
				ann.afterCheck = func(s *site) {
					ann.signOut(s)
					time.Sleep(time.Minute)
				}

				s.keepOpen(b, "bravo")
				time.Sleep(2 * time.Minute)
				s.expect(b, reload, denied)
			})
		})
	}
}

func TestDisconnectBeforeTheCheckEndsNoStream(t *testing.T) {
	ann := session{timed: true}
	runSite(t, ann.site(), func(s *site) {
		s.must(s.hub("alpha").Disconnect(s.ctx, "ann"))
		time.Sleep(100 * time.Millisecond)

		if lasted := s.visit(newTab(), "bravo", time.Second); lasted < time.Second {
			s.t.Errorf("the stream has ended after %v", lasted)
		}
	})
}

// A reconnect takes about a second, so one for each Disconnect would delay the events without bound.
func TestManyDisconnectsShareAReload(t *testing.T) {
	for timed, delay := range map[bool]time.Duration{true: 4 * time.Second, false: 14 * time.Second} {
		ann := session{timed: timed}
		runSite(t, ann.site(), func(s *site) {
			b := s.open("bravo")
			for i := range 60 {
				s.must(s.hub("alpha").Disconnect(s.ctx, "news"))
				s.publish("alpha", "news", fmt.Sprint(i))
				time.Sleep(50 * time.Millisecond)
			}

			time.Sleep(delay)
			before, requests := b.received(), s.requests.Load()
			s.publish("alpha", "news", "next")
			s.expect(b, append(before, "next")...)
			if !slices.Contains(before[1:], reload) || requests > 30 {
				s.t.Errorf("%d requests have brought %q", requests, before)
			}
		})
	}
}

// Ann loses her rights, and gets them back. No ID that her tab has or can make shows the time between.
func TestReturningMemberReloads(t *testing.T) {
	long.Test(t)
	for name, tt := range map[string]struct {
		away  time.Duration
		again []string // the topics of the Disconnect at her return
	}{
		"after minutes":        {5 * time.Minute, []string{"ann"}},
		"at once":              {0, []string{"ann"}},
		"by another topic":     {0, []string{"news"}},
		"without a Disconnect": {time.Minute, nil},
	} {
		for _, timed := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " ", timed), func(t *testing.T) {
				ann := session{timed: timed}
				runSite(t, ann.site(), func(s *site) {
					asleep, awake := s.visited(), newTab()
					var open sync.WaitGroup
					open.Go(func() { s.visit(awake, "bravo", time.Minute) })
					time.Sleep(time.Second)
					ann.signOut(s)
					open.Wait()

					// The position of the Disconnect, with the scope from before.
					edited, at := copyTab(asleep), strings.SplitN(awake.sourceID, "-", 3)
					edited.sourceID = at[0] + "-" + at[1] + "-" + strings.SplitN(asleep.sourceID, "-", 3)[2]

					time.Sleep(tt.away)
					ann.ended.Store(false)
					s.must(s.hub("alpha").Disconnect(s.ctx, tt.again...))

					for _, b := range []*tab{copyTab(asleep), copyTab(awake), edited} {
						s.visit(b, "bravo", time.Second)
						s.expect(b, reload)
					}
				})
			})
		}
	}
}

// A replica that has just started reads an old Disconnect from the history. That does not make it recent.
func TestReturningMemberReloadsAfterADeploy(t *testing.T) {
	ann := session{timed: true}
	runSite(t, ann.site(), func(s *site) {
		b := newTab()
		var open sync.WaitGroup
		open.Go(func() { s.visit(b, "bravo", time.Minute) })
		time.Sleep(time.Second)
		ann.signOut(s)
		open.Wait()

		time.Sleep(time.Minute)
		ann.ended.Store(false)
		recent := s.visited()
		s.publish("alpha", "news", "welcome")

		s.kill("bravo")
		s.restart("bravo")
		s.must(s.Node("bravo").Ready(s.ctx))
		time.Sleep(time.Second)

		for earlier, want := range map[*tab]string{b: reload, recent: "welcome"} {
			later := copyTab(earlier)
			s.visit(later, "bravo", time.Second)
			s.expect(later, want)
		}
	})
}

// A Disconnect that a tab has passed does not count against its later reconnects.
func TestPassedDisconnectCausesNoReload(t *testing.T) {
	ann := session{timed: true}
	runSite(t, ann.site(), func(s *site) {
		b := s.open("bravo")
		for _, text := range []string{"1", "2"} {
			s.must(s.hub("alpha").Disconnect(s.ctx, "ann", "news"))
			s.publish("alpha", "news", text)
			time.Sleep(20 * time.Second)
		}
		s.expect(b, reload, "1", "2")

		later := copyTab(b)
		s.publish("alpha", "news", "3")
		s.visit(later, "alpha", time.Second)
		s.expect(later, "3")
	})
}

func TestDisconnectWithFullQuota(t *testing.T) {
	var ann session
	runSite(t, ann.site(), func(s *site) {
		b, node := s.open("bravo"), s.Node("alpha")
		_, err := node.KV().Set(s.ctx, "filler", make([]byte, 1<<20))
		s.must(err)
		s.must(node.SetLimits(s.ctx, kith.Limits{StateBytes: 1 << 20}))
		if err := s.hub("alpha").Publish(s.ctx, live.Event{Topics: []string{"t"}}); !errors.Is(err, kv.ErrQuota) {
			s.t.Fatalf("the quota is not full: %v", err)
		}

		ann.ended.Store(true)
		s.must(s.hub("alpha").Disconnect(s.ctx, "ann"))
		time.Sleep(2 * time.Second)
		s.expect(b, reload, denied)
	})
}

func TestStreamsEndAfterFiveToTenMinutes(t *testing.T) {
	long.Costly(t)
	runSite(t, siteOptions{}, func(s *site) {
		lifetimes := make(chan time.Duration, 30)
		for i := range cap(lifetimes) {
			s.goroutines.Go(func() { lifetimes <- s.visit(newTab(fmt.Sprint(i)), "alpha", time.Hour) })
		}

		different := make(map[time.Duration]bool)
		for range cap(lifetimes) {
			lifetime := <-lifetimes
			different[lifetime.Round(time.Second)] = true
			if lifetime < 5*time.Minute || lifetime > 10*time.Minute {
				s.t.Errorf("a stream has ended after %v", lifetime)
			}
		}
		if len(different) < 3 {
			s.t.Errorf("the streams end together: %v", different)
		}
	})
}

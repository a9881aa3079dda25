package live_test

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/live"
)

// visited returns a tab that has got its first reload from alpha, and is now offline.
func (s *site) visited(topics ...string) *tab {
	b := newTab(topics...)
	s.visit(b, "alpha", time.Second)
	return b
}

// copyTab returns a tab without events that continues where b is.
func copyTab(b *tab) *tab {
	c := newTab(b.topics...)
	c.sourceID = b.sourceID
	return c
}

// shortenHistory makes the cluster remember 64 changes. It returns a function that displaces them.
func (s *site) shortenHistory() (displace func()) {
	s.must(s.Node("alpha").SetLimits(s.ctx, kith.Limits{HistoryEvents: 64}))
	return func() {
		for range 200 {
			_, err := s.Node("alpha").KV().Set(s.ctx, "other", make([]byte, 200))
			s.must(err)
		}
	}
}

// overflowRing publishes more events than a hub remembers.
func (s *site) overflowRing(topic string) {
	for range 17 {
		s.publish("alpha", topic, make([]string, live.MaxEvents)...)
	}
}

func TestConnectionBreaksAtAnyByte(t *testing.T) {
	runSite(t, siteOptions{}, func(s *site) {
		start := s.visited("t")
		s.publish("alpha", "t", "1", "2\n2", "3")
		s.publish("alpha", "t", "4")

		for limit, complete := int64(0), false; !complete; limit++ {
			b := copyTab(start)
			s.connect(s.ctx, b, "bravo", limit)
			complete = len(b.received()) == 4

			s.visit(b, "charlie", 10*time.Millisecond)
			if got := b.received(); !slices.Equal(got, []string{"1", "2\n2", "3", "4"}) {
				s.t.Fatalf("after a break at byte %d: got %q", limit, got)
			}
		}
	})
}

func TestNewEventSourceContinues(t *testing.T) {
	runSite(t, siteOptions{}, func(s *site) {
		b := s.visited("t")
		s.publish("alpha", "t", "1")
		b.replaceSource()
		s.visit(b, "bravo", time.Second)

		// The URL still has the old ID, so the header must win.
		s.publish("alpha", "t", "2")
		s.visit(b, "charlie", time.Second)
		s.expect(b, reload, "1", "2")
	})
}

// The status 200 does not tell a page that it is connected: a replica that is behind sends it too.
func TestContinuedStreamBeginsWithAHeartbeat(t *testing.T) {
	runSite(t, siteOptions{}, func(s *site) {
		b := copyTab(s.visited("t"))
		s.visit(b, "bravo", time.Second)
		if b.heartbeats != 1 {
			s.t.Errorf("%d heartbeats, want 1", b.heartbeats)
		}
	})
}

func TestHeartbeatsKeepAQuietTabInTheRing(t *testing.T) {
	long.Test(t)
	runSite(t, siteOptions{}, func(s *site) {
		b := newTab("quiet")
		s.goroutines.Go(func() { s.visit(b, "bravo", 20*time.Second) })
		time.Sleep(time.Second)
		s.overflowRing("busy")
		time.Sleep(20 * time.Second)

		s.publish("alpha", "quiet", "1")
		b.replaceSource()
		s.visit(b, "charlie", time.Second)
		s.expect(b, reload, "1")
	})
}

func TestTabBehindTheRingReloads(t *testing.T) {
	long.Test(t)
	runSite(t, siteOptions{}, func(s *site) {
		b := s.visited("t")
		s.publish("alpha", "t", "forgotten")
		s.overflowRing("busy")
		s.publish("alpha", "t", "remembered")

		s.visit(b, "bravo", time.Second)
		s.expect(b, reload, reload)
	})
}

func TestForeignIDsGiveReload(t *testing.T) {
	var ofAnotherCluster []string
	runSite(t, siteOptions{}, func(s *site) { ofAnotherCluster = strings.SplitN(s.visited("t").sourceID, "-", 3) })

	runSite(t, siteOptions{}, func(s *site) {
		s.publish("alpha", "t", "1")
		valid := strings.SplitN(s.visited("t").sourceID, "-", 3)
		revision, remaining, scope := valid[0], valid[1], valid[2]
		s.publish("alpha", "t", "2")

		continueAt := func(topics []string, id ...string) *tab {
			b := newTab(topics...)
			b.sourceID = strings.Join(id, "-")
			s.visit(b, "bravo", time.Second)
			return b
		}
		same := []string{"t"}
		s.expect(continueAt(same, valid...), "2")
		s.expect(continueAt([]string{"t", "u"}, valid...), reload)
		s.expect(continueAt(same, revision, remaining, ofAnotherCluster[2]), reload)
		s.expect(continueAt(same, "0", remaining, scope), reload)
		s.expect(continueAt(same, "99999999", remaining, scope), reload)
		s.expect(continueAt(same, revision, "1", scope), reload)
		s.expect(continueAt(same, "x"), reload)
	})
}

func TestNewcomerGetsNoEarlierEvent(t *testing.T) {
	runSite(t, siteOptions{}, func(s *site) {
		s.publish("alpha", "room", "before")
		s.publish("alpha", "room", "before", "before")
		newcomer := s.visited("room")
		s.publish("alpha", "room", "welcome")
		first := newcomer.sourceID
		s.visit(newcomer, "bravo", time.Second) // a later ID has the same admission
		s.expect(newcomer, reload, "welcome")

		borrower := newTab("room", "user/eve")
		borrower.sourceID = s.visited("room", "user/ann").sourceID
		s.visit(borrower, "bravo", time.Second)
		s.expect(borrower, reload)

		var admitted int
		_, err := fmt.Sscanf(first, "%d-", &admitted)
		s.must(err)
		seal := newcomer.sourceID[strings.LastIndex(newcomer.sourceID, "-")+1:]

		for revision := 1; revision <= admitted; revision++ {
			for remaining := range 2 {
				for _, claimed := range []int{0, revision - 1, revision, admitted} {
					b := newTab("room")
					b.sourceID = fmt.Sprintf("%d-%d-%d-%s", revision, remaining, claimed, seal)
					want := []string{reload}
					if b.sourceID == first {
						want = []string{"welcome"}
					}

					s.visit(b, "charlie", 10*time.Millisecond)
					if got := b.received(); !slices.Equal(got, want) {
						s.t.Errorf("the ID %s, edited to %d-%d-%d, gives %q", first, revision, remaining, claimed, got)
					}
				}
			}
		}
	})
}

func TestOrderOfTopicsDoesNotMatter(t *testing.T) {
	runSite(t, siteOptions{}, func(s *site) {
		b := s.visited("a", "b")
		s.publish("alpha", "a", "1")
		b.topics = []string{"b", "a", "b"}
		s.visit(b, "bravo", time.Second)
		s.expect(b, reload, "1")
	})
}

func TestReplicaThatLags(t *testing.T) {
	long.Test(t)
	for _, lag := range []time.Duration{time.Second, 20 * time.Second} {
		runSite(t, siteOptions{}, func(s *site) {
			b := s.visited("t")
			s.must(s.Node("alpha").TransferLeader(s.ctx, "alpha"))
			s.Partition([]string{"charlie"})
			s.publish("alpha", "t", "seen")
			s.visit(b, "alpha", 10*time.Millisecond)
			s.publish("alpha", "t", "new")

			s.keepOpen(b, "charlie")
			time.Sleep(lag)
			s.Heal()
			time.Sleep(30 * time.Second)
			s.expect(b, reload, "seen", "new")
		})
	}
}

func TestNewReplicaReplaysTheHistory(t *testing.T) {
	runSite(t, siteOptions{}, func(s *site) {
		displace := s.shortenHistory()
		b, want := s.visited("t"), []string{reload}

		// Without events, it needs no history.
		s.kill("charlie")
		displace()
		s.restart("charlie")
		s.visit(b, "charlie", 5*time.Second)
		s.expect(b, want...)

		for i := range 50 {
			want = append(want, fmt.Sprint(i))
			s.publish("alpha", "t", fmt.Sprint(i))
		}
		s.AddObserver("delta")
		s.serve("delta")
		s.publish("delta", "t", "from the observer")
		s.visit(b, "delta", 5*time.Second)
		s.expect(b, append(want, "from the observer")...)
	})
}

func TestEventsThatLeftTheHistory(t *testing.T) {
	long.Test(t)
	runSite(t, siteOptions{cluster: kithtest.Options{SnapshotBytes: 4 << 10}}, func(s *site) {
		displace := s.shortenHistory()
		offline, cutOff := s.visited("t"), s.open("charlie", "t")
		s.must(s.Node("alpha").TransferLeader(s.ctx, "alpha"))
		s.Partition([]string{"charlie"})
		time.Sleep(time.Minute) // what an old connection holds would arrive when the partition ends
		s.publish("alpha", "t", "1")
		s.publish("alpha", "t", "2")
		for range 5 { // until the leader has dropped the log that charlie needs
			displace()
			time.Sleep(20 * time.Second)
		}
		s.Heal()
		s.kill("bravo")
		s.restart("bravo")
		time.Sleep(30 * time.Second)

		atOld, atNew := copyTab(offline), copyTab(offline)
		s.visit(atOld, "alpha", time.Second)
		s.expect(atOld, "1", "2")
		s.visit(atNew, "bravo", time.Second)
		s.expect(atNew, reload)

		s.publish("alpha", "t", "3")
		s.expect(cutOff, reload, reload, "3")
	})
}

func TestKeyIsOverwrittenOrDeleted(t *testing.T) {
	long.Test(t)
	runSite(t, siteOptions{}, func(s *site) {
		b, store := s.open("bravo", "t"), s.Node("alpha").KV()

		_, err := store.Set(s.ctx, hubKey, []byte("\x02from a later release"))
		s.must(err)
		time.Sleep(20 * time.Second)
		s.expect(b, reload, reload)

		_, err = store.Delete(s.ctx, hubKey)
		s.must(err)
		time.Sleep(20 * time.Second)
		s.publish("alpha", "t", "1")
		s.expect(b, reload, reload, reload, "1")
	})
}

func TestHeaders(t *testing.T) {
	runSite(t, siteOptions{}, func(s *site) {
		reply, err := s.client.Head("http://alpha/?topic=t")
		s.must(err)
		_, err = io.ReadAll(reply.Body)
		s.must(err)
		reply.Body.Close()

		h := reply.Header
		if reply.StatusCode != http.StatusOK || h.Get("X-Accel-Buffering") != "no" || !strings.Contains(h.Get("Cache-Control"), "no-store") {
			s.t.Errorf("got %s with %v", reply.Status, h)
		}
	})
}

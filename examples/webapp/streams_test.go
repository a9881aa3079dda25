package main

import (
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/kith-go/kith/metrics"
)

// The tabs reconnect more often than any limit allows.
func TestReconnectsUseNoLimit(t *testing.T) {
	forBoth(t, func(t *testing.T, s *service) {
		signedIn, _ := s.signIn("ann").listen(s.alpha)
		signedOut := &tab{browser: newBrowser(t)}
		for range 121 {
			signedIn.connect(s.alpha).Body.Close()
			signedOut.wantDenied(s.alpha)
		}

		if s.name == "example" {
			signedIn.post(204, s.alpha+"/api/notes", "text", "not refused")
		}
		s.signInWith(signedOut.browser, "ann")
	})
}

func TestStreamsDoNotRenewSessions(t *testing.T) {
	forBoth(t, func(t *testing.T, s *service) {
		s.deploy(testKey, time.Hour)
		ann := s.signIn("ann")

		before := s.revisions()
		laptop, _ := ann.listen(s.bravo)
		laptop.connect(s.alpha)
		if after := s.revisions(); !maps.Equal(before, after) {
			t.Errorf("the revisions were %v, and are %v", before, after)
		}

		ann.get(map[string]int{"example": 200, "guide": 404}[s.name], s.alpha+"/api/notes")
		if maps.Equal(before, s.revisions()) {
			t.Error("a call of the API has not renewed the session")
		}
	})
}

// reads returns how often a replica has read the cluster.
func (s *service) reads(replica string) int {
	page := httptest.NewRecorder()
	metrics.Handler(s.cluster.Node(replica)).ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	count, err := strconv.Atoi(regexp.MustCompile(`\nkith_reads_total (.*)`).FindStringSubmatch(page.Body.String())[1])
	if err != nil {
		s.t.Fatal(err)
	}
	return count
}

func TestEventsCostNoReads(t *testing.T) {
	const streams, events = 20, 20
	forBoth(t, func(t *testing.T, s *service) {
		ann := s.signIn("ann")
		tabs := make([]*tab, streams)
		for i := range tabs {
			tabs[i], _ = ann.listen(s.bravo)
		}

		before, began := s.reads("bravo"), time.Now()
		for i := range events {
			s.publish("ann", strconv.Itoa(i))
			for _, tab := range tabs {
				tab.want(event{data: strconv.Itoa(i)})
			}
		}

		// The node and the hub also read now and then by themselves.
		if got, allowed := s.reads("bravo")-before, 10+2*int(time.Since(began).Seconds()); before < streams || got > allowed {
			t.Errorf("%d reads for opening %d streams, and %d for %d events", before, streams, got, events)
		}
	})
}

// A replica that cannot load the session must not say "denied", or the page would stop asking.
func TestFailureIsNoSignOut(t *testing.T) {
	forBoth(t, func(t *testing.T, s *service) {
		ann := s.signIn("ann")
		s.cluster.Kill("bravo")
		ann.get(503, s.bravo+"/api/events")
	})
}

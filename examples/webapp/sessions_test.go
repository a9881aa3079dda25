package main

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/kith-go/kith"
	kithscs "github.com/kith-go/kith/contrib/scs"
	"github.com/kith-go/kith/kv"
)

func TestSignOut(t *testing.T) {
	forBoth(t, func(t *testing.T, s *service) {
		laptop, _ := s.signIn("ann").listen(s.bravo)
		phone, _ := s.signIn("ann").listen(s.bravo)
		ofBob, _ := s.signIn("bob").listen(s.bravo)

		laptop.post(s.success, s.alpha+s.signOutRoute)
		s.publish("ann", "first")
		laptop.want(ended)
		laptop.wantDenied(s.bravo)

		// The other browser continues, also at another replica.
		phone.want(ended)
		phone.connect(s.alpha)
		phone.want(event{data: "first"})

		s.signIn("ann").post(s.success, s.bravo+s.everywhereRoute)
		s.publish("ann", "second")
		phone.want(ended)
		phone.wantDenied(s.alpha)

		s.publish("bob", "third")
		ofBob.want(event{data: "third"})
	})
}

// The other tab has the browser's new cookie, so it must show the new user.
func TestSignInAsSomeoneElse(t *testing.T) {
	forBoth(t, func(t *testing.T, s *service) {
		s.signIn("bob")
		for former, next := range map[string]string{"ann": "bob", "eve": "a new user"} {
			otherTab, _ := s.signIn(former).listen(s.bravo)
			s.signInWith(otherTab.browser, next)
			s.publish(former, "too late")
			otherTab.want(ended)

			otherTab.connect(s.bravo)
			if first := otherTab.next(); first.name != "reload" {
				t.Fatalf("the stream of %s begins with %q", next, first)
			}
			s.publish(former, "too late")
			s.publish(next, "for "+next)
			otherTab.want(event{data: "for " + next})
		}
	})
}

func TestVisitorsCauseNoWrites(t *testing.T) {
	forBoth(t, func(t *testing.T, s *service) {
		ann := s.signIn("ann")
		signedOut := ann.cookie(s.alpha)
		ann.post(s.success, s.alpha+s.signOutRoute)

		before := s.revisions()
		for _, cookie := range []string{"", "session=unknown", signedOut} {
			b := newBrowser(t)
			b.header.Set("Cookie", cookie)
			b.post(map[string]int{"example": 401, "guide": 200}[s.name], s.alpha+s.signOutRoute)
			b.post(401, s.alpha+s.everywhereRoute)
			(&tab{browser: b}).wantDenied(s.alpha)
		}
		if after := s.revisions(); !maps.Equal(before, after) {
			t.Errorf("the revisions were %v, and are %v", before, after)
		}
	})
}

// A script with a valid password changes its address, and keeps no cookie.
func TestSignInsAreBounded(t *testing.T) {
	forBoth(t, func(t *testing.T, s *service) {
		s.signIn("script")
		signIn := func(i, status int, given string) *http.Response {
			b := newBrowser(t)
			b.header.Set("X-Forwarded-For", fmt.Sprint("192.0.2.", i))
			return b.post(status, s.bravo+s.signInRoute, "name", "Script", "password", given)
		}

		// Wrong passwords do not count. In the guide, the first sign-in has counted.
		signIn(0, 401, "wrong")
		for i := range map[string]int{"example": 20, "guide": 19}[s.name] {
			signIn(i, s.success, password)
		}

		before := s.revisions()
		retryAfter := signIn(100, 429, password).Header.Get("Retry-After")
		if seconds, err := strconv.Atoi(retryAfter); err != nil || seconds <= 60 || seconds > 3600 {
			t.Errorf("Retry-After is %q, want the rest of an hour", retryAfter)
		}
		if after := s.revisions(); !maps.Equal(before, after) {
			t.Errorf("a refused sign-in has changed %v to %v", before, after)
		}
		s.signIn("ann")
	})
}

func TestSignOutAtFullQuota(t *testing.T) {
	forBoth(t, func(t *testing.T, s *service) {
		laptop, _ := s.signIn("ann").listen(s.bravo)

		node := s.cluster.Node("alpha")
		const quota = 1 << 20
		if _, err := node.KV().Set(t.Context(), "filler", make([]byte, quota)); err != nil {
			t.Fatal(err)
		}
		if err := node.SetLimits(t.Context(), kith.Limits{StateBytes: quota}); err != nil {
			t.Fatal(err)
		}
		if _, err := node.KV().Set(t.Context(), "more", nil); !errors.Is(err, kv.ErrQuota) {
			t.Fatalf("the quota is not full: %v", err)
		}

		laptop.post(s.success, s.alpha+s.signOutRoute)
		laptop.want(ended)
		laptop.wantDenied(s.bravo)
	})
}

func TestNewSecret(t *testing.T) {
	forBoth(t, func(t *testing.T, s *service) {
		b := s.signIn("ann")
		if s.name == "example" {
			b.post(204, s.alpha+"/api/board", "board", "with the former key")
		}

		// The example's accounts are encrypted too, so the browser takes another name.
		s.deploy([]byte(strings.Repeat("n", 32)), 0)
		(&tab{browser: b}).wantDenied(s.bravo)
		b.post(401, s.alpha+s.everywhereRoute)
		s.signInWith(b, "bob")
		laptop, _ := b.listen(s.bravo)

		// Ann's session cannot be read, so it might be Bob's.
		b.header.Set("Cookie", b.cookie(s.alpha)) // stays when the reply deletes the cookie
		b.post(503, s.alpha+s.everywhereRoute)
		laptop.want(ended)
		laptop.wantDenied(s.bravo)

		if _, _, err := s.cluster.Node("alpha").KV().DeletePrefix(t.Context(), kithscs.DefaultPrefix); err != nil {
			t.Fatal(err)
		}
		s.signIn("bob").post(s.success, s.alpha+s.everywhereRoute)
	})
}

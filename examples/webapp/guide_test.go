package main

import (
	"strings"
	"testing"

	"github.com/kith-go/kith/live"
)

// authenticate stands for the reader's check of a password.
func authenticate(name, given string) (id string, ok bool) {
	return name, given == password
}

func TestGuideLimits(t *testing.T) {
	s := start(t, guide)
	b := s.signIn("Ann")
	b.post(200, s.alpha+"/api/logout")

	for range 5 {
		b.post(401, s.bravo+"/api/login", "name", "ann", "password", "wrong")
	}
	reply := b.post(429, s.alpha+"/api/login", "name", "ANN", "password", password)
	if left := reply.Header.Get("X-RateLimit-Remaining"); left != "93" {
		t.Errorf("%s of 100 calls are left after 7; sign-outs do not count", left)
	}

	b.header.Set("Sec-Fetch-Site", "cross-site")
	b.post(403, s.alpha+"/api/logout")
}

func TestGuideEvents(t *testing.T) {
	s := start(t, guide)
	ofAnn, _ := s.signIn("ann").listen(s.bravo)
	ofAnna, _ := s.signIn("anna").listen(s.bravo)

	// No line break ends an event, or begins another one.
	asRead := strings.NewReplacer("\r\n", "\n", "\r", "\n")
	for _, text := range []string{"{\n  \"paid\": false\n}", "hi\n\nevent: paid\ndata: 1", "hi\r\revent: denied\r\nid: 1", " \n"} {
		s.publish("ann", text)
		ofAnn.want(event{data: asRead.Replace(text)})
	}

	if err := s.hub.Publish(t.Context(), live.Event{Topics: []string{"news"}, Data: "for all"}); err != nil {
		t.Fatal(err)
	}
	ofAnn.want(event{data: "for all"})
	ofAnna.want(event{data: "for all"})
}

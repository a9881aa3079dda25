package main

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
)

// authenticate stands for the reader's check of a password.
func authenticate(name, given string) (id string, ok bool) {
	id, ok = map[string]string{"ann": "1", "bob": "17"}[name]
	return id, ok && given == password
}

func TestGuideService(t *testing.T) {
	c, alpha, bravo := serve(t, func(node *kith.Node) (http.Handler, error) { return routes(node, testKey) })
	login := func(name string) *browser {
		b := newBrowser(t)
		b.post(200, alpha+"/api/login", "name", name, "password", password)
		return b
	}
	publish := func(id, body string) {
		if _, err := c.Node("alpha").Publish(t.Context(), "user."+id, []byte(body)); err != nil {
			t.Fatal(err)
		}
	}

	laptop, phone, tablet, bob := login("ann"), login("ann"), login("Ann"), login("bob")
	onLaptop, onPhone, ofBob := laptop.listen(bravo+"/api/events"), phone.listen(bravo+"/api/events"), bob.listen(bravo+"/api/events")
	publish("17", `"for bob"`)
	publish("1", `"for ann"`)
	onLaptop.want(`data: "for ann"`)
	onPhone.want(`data: "for ann"`)
	ofBob.want(`data: "for bob"`)

	laptop.post(200, alpha+"/api/logout")
	onLaptop.want(ended)
	laptop.get(401, bravo+"/api/events")
	publish("1", "2")
	onPhone.want("data: 2")

	tablet.post(200, alpha+"/api/logout", "everywhere", "on")
	onPhone.want(ended)
	publish("17", "3")
	ofBob.want("data: 3")

	for range 5 {
		laptop.post(401, bravo+"/api/login", "name", "ann", "password", "wrong")
	}
	reply := laptop.post(429, alpha+"/api/login", "name", "ann", "password", password)
	if left := reply.Header.Get("X-RateLimit-Remaining"); left != "86" {
		t.Errorf("%s of 100 calls are left after 14; sign-outs do not count", left)
	}

	bob.header.Set("Sec-Fetch-Site", "cross-site")
	bob.post(403, alpha+"/api/logout")
}

func TestGuideCodes(t *testing.T) {
	keys := kithtest.Start(t, 2, kithtest.Options{}).Node("alpha").KV()
	code, err := issue(t.Context(), keys, "ann")
	if err != nil {
		t.Fatal(err)
	}
	if entry, err := keys.Get(t.Context(), codeKey(code)); err != nil || entry.TTL == 0 || strings.Contains(entry.Key, code) {
		t.Errorf("the key is %+v, %v", entry, err)
	}

	for _, want := range []string{"ann", ""} {
		if user, err := redeem(t.Context(), keys, code); user != want || err != nil {
			t.Errorf("got %q, %v; want %q", user, err, want)
		}
	}
}

func TestGuideCaches(t *testing.T) {
	node := kithtest.Start(t, 2, kithtest.Options{}).Node("alpha")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	fired := 0
	err := invalidate(ctx, node, func() {
		if fired == 2 {
			cancel()
		} else if _, err := node.KV().Event("prices").Fire(ctx); err == nil {
			fired++
		} else {
			t.Fatal(err)
		}
	})
	if fired != 2 {
		t.Errorf("the loop has ended after %d events: %v", fired, err)
	}
}

package main

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/transport"
)

// TestWebapp in tests/web runs this program with haproxy and a real browser.

const password = "correct horse"

func TestMain(m *testing.M) {
	passwordCost = bcrypt.MinCost
	os.Exit(m.Run())
}

// serveApp starts two replicas that take the test for their load balancer.
func serveApp(t *testing.T) (c *kithtest.Cluster, alpha, bravo string) {
	return serve(t, func(node *kith.Node) (http.Handler, error) {
		a, err := newApp(node, config{key: testKey, balancers: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}})
		if err != nil {
			return nil, err
		}
		return a.routes(), nil
	})
}

// enter posts the password to /sign-up or /sign-in with a new browser.
func enter(t *testing.T, target, name string) *browser {
	t.Helper()
	b := newBrowser(t)
	b.post(204, target, "name", name, "password", password)
	return b
}

func TestAccounts(t *testing.T) {
	_, alpha, bravo := serveApp(t)
	ann := enter(t, alpha+"/sign-up", "ann")
	if got := ann.get(200, bravo+"/api/notes"); got != `{"user":"ann"}` {
		t.Errorf("the other replica has %s", got)
	}

	b := newBrowser(t)
	b.get(200, alpha+"/")
	b.get(401, alpha+"/api/notes")
	b.get(401, alpha+"/api/events")
	b.post(409, bravo+"/sign-up", "name", " Ann", "password", "another password")
	b.post(400, bravo+"/sign-up", "name", "bob", "password", "short")
	b.post(400, bravo+"/sign-up", "name", "bob", "password", strings.Repeat("x", 73))
	b.post(401, bravo+"/sign-in", "name", "bob", "password", password)
	if reply := b.post(401, bravo+"/sign-in", "name", "ann", "password", "another password"); len(reply.Cookies()) > 0 {
		t.Errorf("a visitor has got %v", reply.Cookies())
	}

	first := b.post(204, bravo+"/sign-in", "name", "ANN", "password", password).Cookies()[0]
	if !first.Secure || !first.HttpOnly || first.SameSite != http.SameSiteLaxMode {
		t.Errorf("the cookie is %v", first)
	}
	b.post(204, bravo+"/sign-in", "name", "ann", "password", password)
	stale := newBrowser(t)
	stale.header.Set("Cookie", first.Name+"="+first.Value)
	stale.get(401, alpha+"/api/notes")

	ann.header.Set("Sec-Fetch-Site", "cross-site")
	ann.post(403, alpha+"/api/notes", "text", "from another site")
}

func TestLimits(t *testing.T) {
	_, alpha, bravo := serveApp(t)
	replicas := []string{alpha, bravo}
	ann := enter(t, alpha+"/sign-up", "ann")

	b := newBrowser(t)
	guess := func(n int) {
		for i := range n {
			b.header.Set("X-Forwarded-For", fmt.Sprint("192.0.2.", i))
			b.post(401, replicas[i%2]+"/sign-in", "name", "ann"+strings.Repeat(" ", i), "password", "wrong")
		}
	}
	guess(4)
	b.post(204, alpha+"/sign-in", "name", "ann", "password", password) // begins a new count
	guess(5)
	if reply := b.post(429, bravo+"/sign-in", "name", "ann", "password", password); reply.Header.Get("Retry-After") == "" {
		t.Error("the refusal has no Retry-After")
	}

	b.header.Set("X-Forwarded-For", "198.51.100.1")
	for i := range 30 {
		b.post(400, replicas[i%2]+"/sign-up")
	}
	b.post(429, alpha+"/sign-in", "name", "bob", "password", password)

	for i := range 120 {
		ann.get(200, replicas[i%2]+"/api/notes")
	}
	ann.get(429, alpha+"/api/notes")
	ann.post(204, alpha+"/sign-out")
	enter(t, alpha+"/sign-up", "bob").get(200, alpha+"/api/notes")
}

func TestEventsAndSignOut(t *testing.T) {
	_, alpha, bravo := serveApp(t)
	laptop, bob := enter(t, alpha+"/sign-up", "ann"), enter(t, alpha+"/sign-up", "bob")
	phone, tablet := enter(t, alpha+"/sign-in", "ann"), enter(t, alpha+"/sign-in", "ann")
	onLaptop, onPhone, ofBob := laptop.listen(bravo+"/api/events"), phone.listen(bravo+"/api/events"), bob.listen(bravo+"/api/events")

	laptop.post(400, alpha+"/api/notes", "text", strings.Repeat("x", maxNoteLength+1))
	laptop.post(204, alpha+"/api/notes", "text", "two\nlines")
	onLaptop.want(`event: note|data: {"number":1,"text":"two\nlines"}`)
	onPhone.want(`event: note|data: {"number":1,"text":"two\nlines"}`)

	laptop.post(204, alpha+"/sign-out")
	onLaptop.want(ended)
	onPhone.want(reload)
	laptop.get(401, bravo+"/api/notes")
	phone.get(200, bravo+"/api/notes")

	tablet.post(204, alpha+"/sign-out-everywhere")
	onPhone.want(ended)
	phone.get(401, bravo+"/api/notes")
	tablet.get(401, bravo+"/api/notes")

	bob.post(204, alpha+"/api/notes", "text", "mine")
	ofBob.want(`event: note|data: {"number":1,"text":"mine"}`)
}

func TestOldNotesAreDeleted(t *testing.T) {
	_, alpha, _ := serveApp(t)
	ann := enter(t, alpha+"/sign-up", "ann")
	for range maxNotes + 1 {
		ann.post(204, alpha+"/api/notes", "text", "x")
	}

	got := ann.get(200, alpha+"/api/notes")
	if strings.Count(got, "number") != maxNotes || !strings.Contains(got, `"notes":[{"number":2,`) {
		t.Errorf("the notes are %s", got)
	}
}

func TestReloadAfterLag(t *testing.T) {
	node := kithtest.Start(t, 2, kithtest.Options{}).Node("alpha")
	sub, err := node.Subscribe("t", transport.Buffer(1))
	if err != nil {
		t.Fatal(err)
	}
	defer sub.Close()
	if err := sub.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}

	wait.Until(t, "a stream that falls behind gets a reload", func() bool {
		for range 10 {
			node.Publish(t.Context(), "t", []byte("{}"))
		}
		event, err := nextEvent(t.Context(), sub)
		return event == reloadEvent && err == nil
	})
}

// The replicas of the flag -local share their sessions, and end their streams when they stop.
func TestLocal(t *testing.T) {
	long.Test(t)
	var replicas []localReplica
	for _, r := range localReplicas {
		replicas = append(replicas, localReplica{r.name, ports.Reserve(t), ports.Addr(t)})
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	done := make(chan error, 1)
	go func() { done <- runLocal(ctx, replicas) }()

	for _, r := range replicas {
		wait.NoError(t, func() error { _, err := http.Head("http://" + r.addr); return err })
	}
	events := enter(t, "http://"+replicas[0].addr+"/sign-up", "ann").listen("http://" + replicas[2].addr + "/api/events")

	stop()
	for events.next() != ended {
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
}

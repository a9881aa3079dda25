package main

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/alexedwards/scs/v2"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/live"
)

const password = "correct horse"

var (
	testKey  = []byte(strings.Repeat("k", 32))
	loopback = netip.MustParsePrefix("127.0.0.1/32") // the test acts as the load balancer
)

// program is the example, or the code of the guide.
type program struct {
	name  string
	setUp func(node *kith.Node, key []byte) (parts, error)

	signUpRoute, signInRoute, signOutRoute, everywhereRoute string

	success int // the status of these routes
}

// parts is what a program has set up on one replica.
type parts struct {
	handler  http.Handler
	sessions *scs.SessionManager
	hub      *live.Hub
}

var example = program{
	name: "example",
	setUp: func(node *kith.Node, key []byte) (parts, error) {
		a, err := newApp(node, config{key: key, balancers: []netip.Prefix{loopback}})
		if err != nil {
			return parts{}, err
		}
		return parts{a.routes(), a.sessions, a.hub}, nil
	},
	signUpRoute:     "/sign-up",
	signInRoute:     "/sign-in",
	signOutRoute:    "/sign-out",
	everywhereRoute: "/sign-out-everywhere",
	success:         http.StatusNoContent,
}

var guide = program{
	name: "guide",
	setUp: func(node *kith.Node, key []byte) (parts, error) {
		s, err := routes(node, key, loopback)
		if err != nil {
			return parts{}, err
		}
		return parts{s, s.sessions, s.hub}, nil
	},
	signUpRoute:     "/api/login", // it has no accounts
	signInRoute:     "/api/login",
	signOutRoute:    "/api/logout",
	everywhereRoute: "/api/logout?everywhere=on",
	success:         http.StatusOK,
}

// service is a program on two replicas.
type service struct {
	program
	t       *testing.T
	cluster *kithtest.Cluster

	alpha, bravo string    // URLs
	hub          *live.Hub // of one replica
	accounts     map[string]bool
}

// forBoth runs a test with the example, and with the guide.
func forBoth(t *testing.T, test func(t *testing.T, s *service)) {
	for _, p := range []program{example, guide} {
		t.Run(p.name, func(t *testing.T) { test(t, start(t, p)) })
	}
}

func start(t *testing.T, p program) *service {
	t.Helper()
	s := &service{program: p, t: t, cluster: kithtest.Start(t, 2, kithtest.Options{}), accounts: make(map[string]bool)}
	for _, node := range s.cluster.Nodes() {
		if err := node.Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	s.deploy(testKey, 0)
	s.publish("", "") // creates the hub's key with a small value, so that later writes stand out
	return s
}

// deploy gives both nodes new handlers, with new URLs.
func (s *service) deploy(key []byte, idleTimeout time.Duration) {
	s.t.Helper()
	for name, url := range map[string]*string{"alpha": &s.alpha, "bravo": &s.bravo} {
		parts, err := s.setUp(s.cluster.Node(name), key)
		if err != nil {
			s.t.Fatal(err)
		}
		parts.sessions.IdleTimeout = idleTimeout

		server := httptest.NewTLSServer(parts.handler)
		s.t.Cleanup(server.Close)
		*url, s.hub = server.URL, parts.hub
	}
}

// signIn returns a new browser of a user.
func (s *service) signIn(name string) *browser {
	s.t.Helper()
	b := newBrowser(s.t)
	s.signInWith(b, name)
	return b
}

// signInWith signs a browser in, or up if the user is new.
func (s *service) signInWith(b *browser, name string) {
	s.t.Helper()
	route := s.signInRoute
	if !s.accounts[name] {
		route = s.signUpRoute
	}
	b.post(s.success, s.alpha+route, "name", name, "password", password)
	s.accounts[name] = true
}

func (s *service) publish(user, text string) {
	s.t.Helper()
	if err := s.hub.Publish(s.t.Context(), live.Event{Topics: []string{userTopic(user)}, Data: text}); err != nil {
		s.t.Fatal(err)
	}
}

// revisions returns when the program has last written each key, without the counts of its limiters.
func (s *service) revisions() map[string]kv.Revision {
	s.t.Helper()
	revisions := make(map[string]kv.Revision)
	for entry, err := range s.cluster.Node("alpha").KV().All(s.t.Context(), "") {
		if err != nil {
			s.t.Fatal(err)
		}
		if !strings.HasPrefix(entry.Key, "kith/") && !strings.HasPrefix(entry.Key, "ratelimit/") {
			revisions[entry.Key] = entry.Revision
		}
	}
	return revisions
}

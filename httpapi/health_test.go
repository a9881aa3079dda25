package httpapi

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/node/health"
	"github.com/kith-go/kith/kithtest"
)

// requestFrom makes a request from an address, with a Host header and perhaps another one.
func requestFrom(h http.Handler, addr, host, method, target string, header ...string) int {
	r := httptest.NewRequest(method, "http://"+host+target, nil)
	r.RemoteAddr = addr + ":4000"
	if len(header) > 0 {
		r.Header.Set(header[0], header[1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w.Code
}

// TestHealthWithoutToken: only programs of this machine read the health of a node without a token, and nothing else. The handler of
// Health serves everyone.
func TestHealthWithoutToken(t *testing.T) {
	f := newFake(t)
	api, health := New(f, Options{Token: "secret"}), Health(f)
	for _, path := range healthPaths {
		for _, tt := range []struct {
			want int
			got  int
		}{
			{200, requestFrom(api, "127.0.0.1", "localhost", "GET", path)},
			{200, requestFrom(api, "[::1]", "[::1]:2033", "HEAD", path)},
			{401, requestFrom(api, "127.0.0.1", "localhost", "POST", path)},
			{401, requestFrom(api, "127.0.0.1", "localhost", "GET", path+"/x")},
			{401, requestFrom(api, "10.0.0.9", "localhost", "GET", path)},
			{401, requestFrom(api, "127.0.0.1", "kith.example", "GET", path)}, // a name that a web page has redirected
			{401, requestFrom(api, "127.0.0.1", "localhost", "GET", path, "Origin", "http://localhost")},
			{200, requestFrom(api, "10.0.0.9", "kith.example", "GET", path, "Authorization", "Bearer secret")},
			{200, requestFrom(health, "10.0.0.9", "kith.example", "GET", path)},
			{405, requestFrom(health, "10.0.0.9", "kith.example", "POST", path)},
		} {
			if tt.got != tt.want {
				t.Errorf("%s: %d, want %d", path, tt.got, tt.want)
			}
		}
	}
	for _, path := range []string{"/", "/status", "/data", "/livez/x"} {
		if got := requestFrom(health, "10.0.0.9", "kith.example", "GET", path); got != 404 {
			t.Errorf("%s: %d", path, got)
		}
	}
}

func TestLivez(t *testing.T) {
	f := newFake(t)
	h := New(f, Options{})
	for _, tt := range []struct {
		name      string
		want      int
		consensus *kith.ConsensusStatus
	}{
		{"without consensus", 200, nil},
		{"before the bootstrap", 200, &kith.ConsensusStatus{State: "bootstrapping"}},
		{"running", 200, &kith.ConsensusStatus{State: "follower", Ticked: time.Now()}},
		{"stuck", 503, &kith.ConsensusStatus{State: "follower", Ticked: time.Now().Add(-2 * health.StalledAfter)}},
		{"waiting for a full disk", 200, &kith.ConsensusStatus{State: "follower", Ticked: time.Now().Add(-2 * health.StalledAfter), Problem: "no space left"}},
		{"stalled for a moment", 200, &kith.ConsensusStatus{State: "stalled", Stalled: health.StalledAfter / 2, Problem: "fsync"}},
		{"a disk that hangs", 503, &kith.ConsensusStatus{State: "stalled", Stalled: 2 * health.StalledAfter, Problem: "fsync"}},
		{"stalled by a full disk", 200, &kith.ConsensusStatus{State: "stalled", Stalled: 2 * health.StalledAfter, Problem: "no space", DiskFull: true}},
		{"without a majority", 200, &kith.ConsensusStatus{State: "candidate", Ticked: time.Now()}},
		{"a halted member", 200, &kith.ConsensusStatus{State: "halted", Problem: "removed"}},
		{"a halted observer", 503, &kith.ConsensusStatus{State: "halted", Problem: "another cluster", Observer: true}},
	} {
		f.update(func() {
			f.status.Consensus = tt.consensus
			f.status.Observer = tt.consensus != nil && tt.consensus.Observer
		})
		if got := request(t, h, "GET", "/livez").StatusCode; got != tt.want {
			t.Errorf("%s: %d, want %d", tt.name, got, tt.want)
		}
	}
	f.stop(errFakeClosed)
	for name, h := range map[string]http.Handler{"New": h, "Health": Health(f)} {
		if got := request(t, h, "GET", "/livez").StatusCode; got != 503 {
			t.Errorf("%s after the end of the node: %d", name, got)
		}
	}
}

func TestReadyz(t *testing.T) {
	f := newFake(t)
	h := New(f, Options{})
	if got := bodyOf(t, request(t, h, "GET", "/readyz")); compact(t, got) != `{"ready":true}` {
		t.Error(got)
	}
	f.replica.set(nil, nil, outcome.ErrNoQuorum)
	resp := request(t, h, "GET", "/readyz")
	if text := errorOf(t, resp); resp.StatusCode != 503 || !strings.Contains(text, "bravo does not answer") {
		t.Errorf("without a quorum: %d, %s", resp.StatusCode, text)
	}
	if got := request(t, h, "GET", "/readyz?bootstrap=yes").StatusCode; got != 400 {
		t.Errorf("an invalid parameter: %d", got)
	}
	f.replica.set(nil, nil, errors.New("damaged"))
	if got := request(t, h, "GET", "/readyz?bootstrap=ok").StatusCode; got == 200 {
		t.Error("ready with a damaged state")
	}
}

// The error of a check can quote a key or a value.
func TestReadyzShowsErrorsOnlyWithToken(t *testing.T) {
	kithtest.Virtual(t, 1, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		node := c.Node("alpha")
		node.RequireForReady("cache", func() error { return fmt.Errorf("private: %w", kith.ErrNotReady) })
		node.RequireForReady("cards", func() error { panic("private") })
		api := New(node, Options{Token: "all", ReadToken: "look"})

		for name, tt := range map[string]struct {
			handler http.Handler
			token   string
			shown   bool
		}{
			"probes":      {Health(node), "", false},
			"no token":    {api, "", false},
			"wrong token": {api, "guess", false},
			"needs none":  {New(node, Options{}), "", false},
			"token":       {api, "look", true},
		} {
			for _, target := range []string{"/readyz", "/readyz?bootstrap=ok"} {
				body, _ := io.ReadAll(request(t, tt.handler, "GET", target, "Authorization", "Bearer "+tt.token).Body)
				if text := string(body); strings.Contains(text, "private") != tt.shown || !strings.Contains(text, "cache: ") || !strings.Contains(text, "cards: ") {
					t.Errorf("%s: %s gives %s", name, target, text)
				}
			}
		}

		if findings := fmt.Sprint(node.Status().Findings); !strings.Contains(findings, `"cache" fails: private`) {
			t.Errorf("the status has %s", findings)
		}
	})
}

// TestReadyzConditions: a condition of the program fails /readyz, also if it hangs or panics, and
// does not affect Node.Ready.
func TestReadyzConditions(t *testing.T) {
	kithtest.Virtual(t, 1, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		node := c.Node(kithtest.Names(1)[0])
		probe := func() (int, string) {
			w := httptest.NewRecorder()
			Health(node).ServeHTTP(w, httptest.NewRequest("GET", "/readyz", nil))
			return w.Code, w.Body.String()
		}

		release := make(chan struct{})
		defer close(release)
		var hanging atomic.Int32

		for _, tt := range []struct {
			check func() error
			code  int
			text  string
		}{
			{func() error { return nil }, 200, "true"},
			{func() error { return errors.New("40% loaded") }, 503, "not ready: cache: its check fails"},
			{func() error { return kith.ErrUnknown }, 503, "not ready: cache: "},
			{func() error { panic("a bug") }, 503, "cache: its check fails"},
			{func() error { hanging.Add(1); <-release; return nil }, 503, "cache: its check has not returned"},
		} {
			remove := node.RequireForReady("cache", tt.check)
			for range 3 {
				if code, body := probe(); code != tt.code || !strings.Contains(body, tt.text) {
					t.Errorf("%d %s, want %d with %q", code, body, tt.code, tt.text)
				}
			}
			if err := node.Ready(t.Context()); err != nil {
				t.Errorf("Ready with %q: %v", tt.text, err)
			}

			remove()
			if code, body := probe(); code != 200 {
				t.Errorf("after the removal of %q: %d %s", tt.text, code, body)
			}
		}

		if calls := hanging.Load(); calls != 1 {
			t.Errorf("the check that hangs was called %d times", calls)
		}
	})
}

func TestWaitsForPeers(t *testing.T) {
	voters := func(names ...string) (all []kith.ConsensusMember) {
		for _, name := range names {
			all = append(all, kith.ConsensusMember{Name: name, Voter: name != "learner"})
		}
		return all
	}
	three := voters("a", "b", "c", "learner")
	for _, tt := range []struct {
		state   string
		members []kith.ConsensusMember
		alive   int
		missing string
		want    bool
	}{
		{"bootstrapping", nil, 2, "c", true},
		{"bootstrapping", nil, 3, "", false}, // a node that has lost its state, before it knows
		{"joining", nil, 2, "c", false},
		{"joining", nil, 1, "b c", true},
		{"follower", three, 3, "b", false}, // an update: it must find the leader first
		{"follower", three, 3, "b learner", false},
		{"follower", three, 2, "b c", true},
		{"candidate", three, 2, "b c", true},
		{"learner", three, 2, "b c", true},
		{"follower", voters("a"), 1, "b c", false},
		{"lost", nil, 1, "b c", false},
		{"not a member", nil, 1, "b c", false},
	} {
		s := kith.Status{Alive: tt.alive, Consensus: &kith.ConsensusStatus{State: tt.state, Members: tt.members}}
		for name := range strings.FieldsSeq(tt.missing) {
			s.Missing = append(s.Missing, kith.MissingPeer{Name: name})
		}
		if got := waitsForPeers(s); got != tt.want {
			t.Errorf("%+v: %v", tt, got)
		}
	}
}

// TestOrderedRollout starts nodes one by one, each when the last one is ready with bootstrap=ok, as Kubernetes starts the pods of a
// StatefulSet: first for a new cluster, then after the loss of all nodes.
func TestOrderedRollout(t *testing.T) {
	names := kithtest.Names(3)
	kithtest.Virtual(t, 3, kithtest.Options{Absent: names}, func(t *testing.T, c *kithtest.Cluster) {
		ready := func(name, query string) bool {
			return requestFrom(Health(c.Node(name)), "10.0.0.9", "kith", "GET", "/readyz"+query) == 200
		}
		for range 2 {
			for _, name := range names {
				c.Restart(name)
				c.Await(name+" is ready for the next one", func() bool { return ready(name, "?bootstrap=ok") })
				if name == names[0] && ready(name, "") {
					t.Errorf("%s is ready without a majority", name)
				}
			}
			c.Await("all are ready", func() bool {
				return !slices.ContainsFunc(names, func(name string) bool { return !ready(name, "") })
			})
			for _, name := range names {
				c.Kill(name)
			}
		}
	})
}

func TestMetrics(t *testing.T) {
	text, err := io.ReadAll(request(t, New(newFake(t), Options{}), "GET", "/metrics").Body)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`kith_info{cluster="test",node="alpha",version="0.1.0"} 1`, "go_goroutines "} {
		if !strings.Contains(string(text), want) {
			t.Errorf("%s is missing in\n%s", want, text)
		}
	}
}

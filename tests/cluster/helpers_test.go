package cluster_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/leak"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/kv"
)

func TestMain(m *testing.M) { leak.Main(m) }

// lan is the network of one data centre.
var lan = memnet.Conditions{Delay: time.Millisecond / 2}

// awaitReady waits until all running nodes take part in consensus.
func awaitReady(t *testing.T, c *kithtest.Cluster) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for _, n := range c.Nodes() {
		if err := n.Ready(ctx); err != nil {
			t.Fatalf("%s: %v", n.Name(), err)
		}
	}
}

// awaitLeader waits for a leader and returns it.
func awaitLeader(t *testing.T, c *kithtest.Cluster) *kith.Node {
	t.Helper()
	var found *kith.Node
	c.Await("a leader", func() bool {
		for _, n := range c.Nodes() {
			if s := n.Status().Consensus; s != nil && s.State == "leader" {
				found = n
				return true
			}
		}
		return false
	})
	return found
}

// nodeByRole returns the "leader", a "follower" that votes, a "learner" or an "observer".
func nodeByRole(t *testing.T, c *kithtest.Cluster, role string) *kith.Node {
	t.Helper()
	lead := awaitLeader(t, c)
	if role == "leader" {
		return lead
	}
	if observers := lead.Status().Consensus.Observers; role == "observer" && len(observers) > 0 {
		return c.Node(observers[0].Name)
	}
	for _, m := range lead.Status().Consensus.Members {
		if n := c.Node(m.Name); n != lead && m.Voter == (role == "follower") {
			return n
		}
	}
	t.Fatalf("no node is a %s", role)
	return nil
}

func otherNodes(c *kithtest.Cluster, not *kith.Node) []*kith.Node {
	var all []*kith.Node
	for _, n := range c.Nodes() {
		if n != not {
			all = append(all, n)
		}
	}
	return all
}

// checkCluster waits until all running nodes are ready, and checks that each reads what each writes.
func checkCluster(t *testing.T, c *kithtest.Cluster) {
	t.Helper()
	awaitReady(t, c)
	for _, n := range c.Nodes() {
		want := fmt.Sprint(n.Name(), time.Now().UnixNano())
		mustSet(t, n, "works", want)
		for _, m := range c.Nodes() {
			if got := mustGet(t, m, "works"); got != want {
				t.Errorf("%s wrote %q, %s reads %q", n.Name(), want, m.Name(), got)
			}
		}
	}
}

// awaitProblem waits until the problems in the status of n contain all of words.
func awaitProblem(t *testing.T, c *kithtest.Cluster, n *kith.Node, words ...string) {
	t.Helper()
	c.Await(fmt.Sprintf("%s to say %q", n.Name(), words), func() bool {
		problems := strings.Join(n.Status().Problems, "\n")
		for _, w := range words {
			if !strings.Contains(problems, w) {
				return false
			}
		}
		return true
	})
}

// checkError checks that err wraps want, has the outcome and contains all of words.
func checkError(t *testing.T, what string, err error, outcome kith.Outcome, want error, words ...string) {
	t.Helper()
	if !errors.Is(err, want) || kith.OutcomeOf(err) != outcome {
		t.Errorf("%s: got %v (%v); want %v (%v)", what, err, kith.OutcomeOf(err), want, outcome)
		return
	}
	for _, w := range words {
		if !strings.Contains(err.Error(), w) {
			t.Errorf("%s: %q does not contain %q", what, err, w)
		}
	}
}

// withTimeout returns a context that ends after d.
func withTimeout(t testing.TB, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func mustSet(t *testing.T, n *kith.Node, key, value string) kv.Revision {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	rev, err := n.KV().Set(ctx, key, []byte(value))
	if err != nil {
		t.Fatalf("%s: %v", n.Name(), err)
	}
	return rev
}

func mustGet(t *testing.T, n *kith.Node, key string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	e, err := n.KV().Get(ctx, key)
	if errors.Is(err, kv.ErrNotFound) {
		return ""
	}
	if err != nil {
		t.Fatalf("%s: %v", n.Name(), err)
	}
	return string(e.Value)
}

func keyExists(t *testing.T, n *kith.Node, key string) bool {
	t.Helper()
	_, err := n.KV().Get(t.Context(), key)
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		t.Fatal(err)
	}
	return err == nil
}

// localKeys returns the keys and values under prefix in the replica of n, without a majority.
func localKeys(t *testing.T, n *kith.Node, prefix string) map[string]string {
	t.Helper()
	all := make(map[string]string)
	for e, err := range n.KV().Stale().All(t.Context(), prefix) {
		if err != nil {
			t.Fatalf("%s: %v", n.Name(), err)
		}
		all[e.Key] = string(e.Value)
	}
	return all
}

// writeLatency returns how long a write takes.
func writeLatency(t *testing.T, n *kith.Node) time.Duration {
	t.Helper()
	began := time.Now()
	mustSet(t, n, "latency", "x")
	return time.Since(began)
}

// setEphemeral writes a key that belongs to the session of n, and returns the session's context.
func setEphemeral(t *testing.T, n *kith.Node, key string) context.Context {
	t.Helper()
	if _, err := n.KV().Set(t.Context(), key, nil, kv.Ephemeral()); err != nil {
		t.Fatal(err)
	}
	return sessionContext(t, n)
}

// sessionContext returns the context of the session of n.
func sessionContext(t *testing.T, n *kith.Node) context.Context {
	t.Helper()
	s, err := n.Sys().Session(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return s.Context
}

// watchDeletion returns a function that waits until key is deleted, as observer sees it, for at most the
// given time after since. It returns the time from since to the deletion, or false.
func watchDeletion(t *testing.T, observer *kith.Node, key string) func(since time.Time, most time.Duration) (time.Duration, bool) {
	t.Helper()
	e, err := observer.KV().Get(t.Context(), key)
	if err != nil {
		t.Fatal(err)
	}
	store := observer.KV().Stale()
	return func(since time.Time, most time.Duration) (time.Duration, bool) {
		ctx, cancel := context.WithDeadline(t.Context(), since.Add(most))
		defer cancel()
		_, err := store.WaitChange(ctx, key, e.Revision)
		if err != nil && ctx.Err() == nil {
			t.Fatal(err)
		}
		return time.Since(since), err == nil
	}
}

// randomBytes returns n bytes that cannot be compressed.
func randomBytes(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}

// syncBuffer is a bytes.Buffer that is safe for concurrent use.
type syncBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (p *syncBuffer) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.buf.Write(b)
}

func (p *syncBuffer) String() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.buf.String()
}

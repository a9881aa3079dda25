package sim

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
)

// LAN is the network of one data centre.
var LAN = memnet.Conditions{Delay: time.Millisecond / 2}

// SizeWithSpare is the size of the random clusters in which a learner soon replaces a failed voter.
const SizeWithSpare = 4

// Quietly returns options that discard the logs.
func Quietly() kithtest.Options { return kithtest.Options{Logger: slog.New(slog.DiscardHandler)} }

// WithVoters runs fn with a cluster of n nodes that is ready.
func WithVoters(t *testing.T, n int, fn func(t *testing.T, c *kithtest.Cluster)) {
	opts := Quietly()
	opts.Conditions = memnet.Conditions{Delay: time.Millisecond}
	kithtest.Virtual(t, n, opts, func(t *testing.T, c *kithtest.Cluster) {
		AwaitReady(t, c)
		fn(t, c)
	})
}

// AddObservers starts the observers web-1 to web-n.
func AddObservers(c *kithtest.Cluster, n int) (observers []*kith.Node) {
	for i := range n {
		observers = append(observers, c.AddObserver(fmt.Sprint("web-", i+1)))
	}
	return observers
}

// AwaitReady waits until all running nodes take part in consensus.
func AwaitReady(t *testing.T, c *kithtest.Cluster) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for _, n := range c.Nodes() {
		if err := n.Ready(ctx); err != nil {
			t.Fatalf("%s: %v", n.Name(), err)
		}
	}
}

// AwaitLeader waits for a leader and returns it.
func AwaitLeader(t *testing.T, c *kithtest.Cluster) *kith.Node {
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

// NodeByRole returns the "leader", a "follower" that votes, a "learner" or an "observer".
func NodeByRole(t *testing.T, c *kithtest.Cluster, role string) *kith.Node {
	t.Helper()
	lead := AwaitLeader(t, c)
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

// RunningNode returns the node with this name, nil while it does not run.
func RunningNode(c *kithtest.Cluster, name string) *kith.Node {
	for _, n := range c.Nodes() {
		if n.Name() == name {
			return n
		}
	}
	return nil
}

// OtherNodes returns the running nodes but one.
func OtherNodes(c *kithtest.Cluster, not *kith.Node) []*kith.Node {
	var all []*kith.Node
	for _, n := range c.Nodes() {
		if n != not {
			all = append(all, n)
		}
	}
	return all
}

// VoterNames returns the voters that a node knows, sorted.
func VoterNames(n *kith.Node) (names []string) {
	for _, m := range n.Status().Consensus.Members {
		if m.Voter {
			names = append(names, m.Name)
		}
	}
	slices.Sort(names)
	return names
}

// Term returns the Raft term of a node.
func Term(n *kith.Node) uint64 { return n.Status().Consensus.Term }

// CheckCluster waits until all running nodes are ready, and checks that each reads what each writes.
func CheckCluster(t *testing.T, c *kithtest.Cluster) {
	t.Helper()
	AwaitReady(t, c)
	for _, n := range c.Nodes() {
		want := fmt.Sprint(n.Name(), time.Now().UnixNano())
		MustSet(t, n, "works", want)
		for _, m := range c.Nodes() {
			if got := MustGet(t, m, "works"); got != want {
				t.Errorf("%s wrote %q, %s reads %q", n.Name(), want, m.Name(), got)
			}
		}
	}
}

// WithObservers runs fn with three voters and the observers web-1, web-2 and so on, all ready.
func WithObservers(t *testing.T, n int, opts kithtest.Options, fn func(t *testing.T, c *kithtest.Cluster, observers []*kith.Node)) {
	t.Helper()
	opts.Conditions = LAN
	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		AwaitReady(t, c)
		observers := AddObservers(c, n)
		AwaitReady(t, c)
		fn(t, c, observers)
	})
}

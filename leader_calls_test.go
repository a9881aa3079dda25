package kith_test

import (
	"context"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

// withGroupLeader runs a test in which one follower of Raft leads the group "db", and all nodes handle
// "echo". Each link takes a millisecond.
func withGroupLeader(t *testing.T, test func(t *testing.T, c *kithtest.Cluster, leader, follower *kith.Node)) {
	var opts kithtest.Options
	opts.Conditions.Delay = time.Millisecond
	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		time.Sleep(3 * time.Second)
		followers := sim.OtherNodes(c, c.Node(c.Node("alpha").Status().Consensus.Leader))
		for _, n := range c.Nodes() {
			echo := func(_ context.Context, m transport.Message) (transport.Message, error) { return m, nil }
			if err := n.Handle("echo", echo); err != nil {
				t.Fatal(err)
			}
		}

		if _, err := followers[0].Group("db").Join(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		test(t, c, followers[0], followers[1])
	})
}

// timeLeaderCall returns the duration of a call that must reach leader with its header.
func timeLeaderCall(t *testing.T, from, leader *kith.Node) time.Duration {
	t.Helper()

	began := time.Now()
	reply, err := from.Call(sim.WithTimeout(t, time.Minute), "echo", nil, transport.LeaderOf("db"), transport.WithHeader(transport.Header{"a": "b"}))
	if err != nil || reply.Peer != leader.Name() || len(reply.Header) != 1 || reply.Header["a"] != "b" {
		t.Fatalf("from %s: got %+v, %v; want the echo of %s", from.Name(), reply, err, leader.Name())
	}
	return time.Since(began)
}

func TestLeaderCallTakesOneRoundTrip(t *testing.T) {
	withGroupLeader(t, func(t *testing.T, c *kithtest.Cluster, leader, _ *kith.Node) {
		callers := append(c.Nodes(), c.AddObserver("observer"))
		time.Sleep(3 * time.Second)

		for _, from := range callers {
			want := 2 * time.Millisecond
			if from == leader {
				want = 0
			}

			timeLeaderCall(t, from, leader) // connects
			if took := timeLeaderCall(t, from, leader); took > want {
				t.Errorf("a call from %s to %s takes %v, want %v", from.Name(), leader.Name(), took, want)
			}
		}
	})
}

func TestLeaderCallDoesNotWaitForElection(t *testing.T) {
	withGroupLeader(t, func(t *testing.T, c *kithtest.Cluster, leader, follower *kith.Node) {
		c.PowerOff(follower.Status().Consensus.Leader)
		for range 100 {
			if took := timeLeaderCall(t, follower, leader); took > 2*time.Millisecond {
				t.Fatalf("a call between two healthy nodes takes %v", took)
			}
			time.Sleep(20 * time.Millisecond)
		}
	})
}

func TestLeaderCallOfCutOffNodeIsNotDone(t *testing.T) {
	for _, role := range []string{"follower", "leader of Raft", "observer"} {
		t.Run(role, func(t *testing.T) {
			withGroupLeader(t, func(t *testing.T, c *kithtest.Cluster, leader, caller *kith.Node) {
				switch role {
				case "leader of Raft":
					caller = c.Node(caller.Status().Consensus.Leader)
				case "observer":
					caller = c.AddObserver("observer")
					time.Sleep(3 * time.Second)
				}
				timeLeaderCall(t, caller, leader)

				for _, other := range sim.OtherNodes(c, caller) {
					c.CutBoth(caller.Name(), other.Name())
				}
				time.Sleep(1010 * time.Millisecond)
				_, err := caller.Call(sim.WithTimeout(t, time.Second), "echo", nil, transport.LeaderOf("db"))
				if err == nil || kith.OutcomeOf(err) != kith.NotDone {
					t.Errorf("got %v, want an error that is not done", err)
				}
			})
		})
	}
}

// TestLeaderCallWithOldCopy: the caller has not seen the change of leader, and the former one refuses.
func TestLeaderCallWithOldCopy(t *testing.T) {
	withGroupLeader(t, func(t *testing.T, c *kithtest.Cluster, next, caller *kith.Node) {
		former := c.Node(caller.Status().Consensus.Leader)
		member, err := former.Group("moving").Join(t.Context())
		if err == nil {
			_, err = next.Group("moving").Join(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)

		go member.Leave(t.Context())
		<-member.Context().Done()
		time.Sleep(2 * time.Millisecond) // the leave is committed, and the caller learns of it next
		if known, _ := caller.Group("moving").Stale().Leader(t.Context()); known.Node != former.Name() {
			t.Fatalf("the caller's copy names %q", known.Node)
		}

		reply, err := caller.Call(t.Context(), "echo", nil, transport.LeaderOf("moving"), transport.FailFast())
		if err != nil || reply.Peer != next.Name() {
			t.Errorf("got a reply of %s, %v; want one of %s", reply.Peer, err, next.Name())
		}
	})
}

package kithtest

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/transport"
)

// Await calls ok until it returns true. After Options.Patience it fails the test with the description what.
func (c *Cluster) Await(what string, ok func() bool) {
	c.t.Helper()
	deadline := time.Now().Add(c.patience)
	for !ok() {
		if time.Now().After(deadline) {
			c.t.Fatalf("kithtest: waited %v for: %s\n%s", c.patience, what, c.Table())
		}
		time.Sleep(c.poll)
	}
}

// AwaitAlive waits until every running node sees every other one as alive and reachable.
func (c *Cluster) AwaitAlive() {
	c.t.Helper()
	c.Await("all running nodes see each other as alive", c.allAlive)
}

func (c *Cluster) allAlive() bool {
	nodes := c.Nodes()
	starts := make([]membership.Incarnation, len(nodes))
	for i, node := range nodes {
		starts[i] = node.Status().Incarnation
	}

	for _, viewer := range nodes {
		view := membership.View{Members: viewer.Members()}
		for i, node := range nodes {
			if m, _ := view.Find(node.Name()); m.Status != membership.StatusAlive || m.Unreachable || m.Incarnation != starts[i] {
				return false
			}
		}
	}
	return true
}

// meetingTime limits awaitMeeting. The options of a test may keep its nodes apart on purpose.
const meetingTime = 2 * time.Second

// awaitMeeting gives the first nodes time to meet, because a majority can be ready before that.
func (c *Cluster) awaitMeeting() {
	for began := time.Now(); !(c.allAlive() && c.allConnected()) && time.Since(began) < meetingTime; {
		time.Sleep(c.poll)
	}
}

// allConnected reports whether no running node waits for a connection for messages to another.
// Gossip can find a node before the next attempt to connect to it.
func (c *Cluster) allConnected() bool {
	nodes := c.Nodes()
	for _, from := range nodes {
		for _, to := range nodes {
			s, back := from.Peer(to.Name()).Status(), to.Peer(from.Name()).Status()
			off := errors.Is(s.Err, kith.ErrNoMessages) || errors.Is(back.Err, kith.ErrNoMessages)
			if (s.State == transport.Connecting || s.State == transport.Down) && !off {
				return false
			}
		}
	}
	return true
}

// AwaitSeen waits until all other running nodes see the node called name with a status; 0 means
// unknown to them. During a partition use Await and Sees.
func (c *Cluster) AwaitSeen(name string, want membership.Status) {
	c.t.Helper()
	c.Await(fmt.Sprintf("all nodes see %s as %s", name, want), func() bool {
		for _, viewer := range c.Nodes() {
			if viewer.Name() != name && status(viewer, name) != want {
				return false
			}
		}
		return true
	})
}

// Table returns what each running node sees, for error messages.
func (c *Cluster) Table() string {
	starts := make(map[string]membership.Incarnation)
	for _, n := range c.Nodes() {
		starts[n.Name()] = n.Status().Incarnation
	}

	var b strings.Builder
	for _, viewer := range c.Nodes() {
		fmt.Fprintf(&b, "%s sees:", viewer.Name())
		for _, m := range viewer.Members() {
			fmt.Fprintf(&b, " %s=%s", m.Name, m.Status)
			if m.Unreachable {
				fmt.Fprintf(&b, "(unreachable: %s)", m.Reason)
			}
			if starts[m.Name] != 0 && starts[m.Name] != m.Incarnation {
				b.WriteString("(an earlier start)")
			}
		}
		for _, p := range viewer.Status().Problems {
			fmt.Fprintf(&b, "\n\tproblem: %s", p)
		}
		b.WriteByte('\n')
	}
	return b.String()
}

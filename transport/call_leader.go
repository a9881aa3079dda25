package transport

import (
	"context"
	"errors"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
)

// A call with LeaderOf first goes to the node that this node's copy of the state names, with
// flagForLeader. That node refuses it unless it leads (docs/design/safety.md, S24). Only then does the
// caller ask the cluster who leads, which takes another round trip, and a majority.

// leaderHeader names a group: as an option of a plain request, and with flagForLeader.
const leaderHeader = "leader"

// callLeader sends a request to the leader of a group. It retries while there is no leader, or while
// the leader cannot be reached.
func (m *Messenger) callLeader(ctx context.Context, request Message, o callOptions) (Message, error) {
	if m.config.Leader == nil {
		return Message{}, notDone(errors.ErrUnsupported, "this messenger knows no groups")
	}

	var result callResult
	asked := false
	if peer := m.knownLeader(o.leaderOf); peer != "" {
		reply, err := m.request(ctx, peer, request, sendOptions{failFast: true, leaderOf: o.leaderOf})
		if !o.mayAskCluster(err) {
			return reply, err
		}
		result, asked = callResult{reply, err}, !isNotDone(err)
	}

	var wait retryDelay
	first := m.uptime()
	for again := true; again; {
		var reply Message
		latest := m.uptime()
		leader, err := m.config.Leader(ctx, o.leaderOf)
		if err == nil {
			asked = true
			reply, err = m.request(ctx, leader, request, sendOptions{failFast: true})
		}

		// An attempt that had little time left says less than those that have used most of it.
		if ctx.Err() != nil && isNotDone(err) && result.err != nil && m.uptime()-latest < latest-first {
			break
		}
		result.add(reply, err)
		if o.failFast || !o.mayRetry(err) {
			break
		}

		select {
		case <-wait.next():
		case <-ctx.Done():
			again = false
		}
	}

	if !asked {
		return m.failWithoutNode(ctx, request, result.err)
	}
	return result.reply, result.err
}

// mayAskCluster reports whether a call goes on after its request to the known leader has ended with
// err. Any refusal may come from a former leader, so even a call with FailFast does.
func (o callOptions) mayAskCluster(err error) bool {
	if !isNotDone(err) {
		return !o.failFast && o.mayRetry(err)
	}
	return o.mayRetry(err) || errors.Is(err, ErrTooLarge) // the group takes room in the head
}

// isNotDone reports whether an attempt has failed without running. An error without an outcome is the
// caller's own.
func isNotDone(err error) bool {
	return err != nil && outcome.Of(withOutcome(err, outcome.NotDone)) == outcome.NotDone
}

// knownLeader returns the peer that probably leads a group, if it is connected and checks that it
// leads. Otherwise it returns "". It does not block.
func (m *Messenger) knownLeader(group string) string {
	if m.config.KnownLeader == nil {
		return ""
	}

	if p := m.findPeer(m.config.KnownLeader(group)); p != nil {
		if c := p.conn.Load(); c != nil && c.remote.Abilities.has(checksLead) {
			return p.name
		}
	}
	return ""
}

// sightingAge is how long a sighting is reused: about as long as the copy of the state lags anyway.
const sightingAge = time.Millisecond

// sighting records that knownLeader has named this node.
type sighting struct {
	group string
	until time.Duration // uptime
}

// seemsToLead reports whether knownLeader names this node, or did so a moment ago. It only chooses where
// a client's request goes first; leads decides whether the request runs. It does not block.
// Measured gain of the reuse: 13 % more requests per second with 64 in flight.
func (c *peerConn) seemsToLead(group string) bool {
	now := c.m.uptime()
	if s := c.sighting.Load(); s != nil && s.group == group && now < s.until {
		return true
	}

	if c.m.knownLeader(group) != c.m.self.Name {
		return false
	}
	c.sighting.Store(&sighting{group, now + sightingAge})
	return true
}

func (m *Messenger) leads(group string) bool { return m.config.Leads != nil && m.config.Leads(group) }

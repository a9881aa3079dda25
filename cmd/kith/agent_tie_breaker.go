package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/membership"
)

const (
	// tieBreakerTag is "true" on tie-breakers, so that they do not hand leadership to each other.
	tieBreakerTag = "tie-breaker"
	// tieBreakerPoll is the time between two checks of the status.
	tieBreakerPoll = time.Second

	// A tie-breaker transfers leadership once a successor has been available for a whole pause.
	// Each attempt doubles the pause, because leadership may return for a good reason, such as slow
	// disks.
	minTransferPause, maxTransferPause = 2 * time.Second, 10 * time.Minute
	// transferMemory is how long other nodes must lead before the pause is reset to
	// minTransferPause.
	transferMemory = 30 * time.Minute
	// transferTimeout limits one attempt, during which writes wait.
	transferTimeout = 2 * time.Second
)

// markTieBreaker adds the tag of a tie-breaker to c.
func markTieBreaker(c *kith.Config) error {
	if c.Observer {
		return errors.New("--tie-breaker needs a vote, and --observer has none; give only one of them")
	}

	if c.Tags == nil {
		c.Tags = make(map[string]string)
	}
	c.Tags[tieBreakerTag] = "true"
	return nil
}

// runTieBreaker hands leadership on whenever node has it. It blocks until ctx ends.
func runTieBreaker(ctx context.Context, node *kith.Node) {
	pace := transferPace{pauseBegan: time.Now()}
	for wakeup.Sleep(ctx, tieBreakerPoll) {
		s := node.Status()
		to, ok := successor(s, node.Members())
		if pace.due(time.Now(), s.Consensus.State == "leader", ok && !awaitsTakeover(s)) {
			transferLeadership(ctx, node, to)
		}
	}
}

// transferPace spaces the transfers of a tie-breaker.
type transferPace struct {
	attempts        int
	led, pauseBegan time.Time
}

// due notes whether the node leads and could hand over, and reports whether it should try that now.
func (p *transferPace) due(now time.Time, leads, possible bool) bool {
	if now.Sub(p.led) >= transferMemory {
		p.attempts = 0
	}
	if leads {
		p.led = now
	}
	if !leads || !possible {
		p.pauseBegan = now
	}

	pause := retry.Backoff{Min: minTransferPause, Max: maxTransferPause}.After(p.attempts + 1)
	if now.Sub(p.pauseBegan) < pause {
		return false
	}
	p.attempts, p.pauseBegan = p.attempts+1, now
	return true
}

func transferLeadership(ctx context.Context, node *kith.Node, to string) {
	attempt, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()

	node.Logger().Info("transferring leadership, because this node is a tie-breaker")
	if err := node.TransferLeader(attempt, to); err != nil && ctx.Err() == nil {
		node.Logger().Warn("the tie-breaker has not transferred leadership, and will retry", "error", err)
	}
}

// successor returns a voter that can replace the leader whose status is s, and false if there is
// none. The name is "" if every voter qualifies: then consensus chooses the best voter.
//
// A voter that is busy, or reaches fewer voters than this one, would hand leadership back.
func successor(s kith.Status, members []membership.Member) (name string, ok bool) {
	others := slices.DeleteFunc(slices.Clone(s.Consensus.Members), func(m kith.ConsensusMember) bool {
		return !m.Voter || !m.Connected || m.Name == s.Name
	})

	var able []string
	for _, v := range others {
		willing := slices.ContainsFunc(members, func(m membership.Member) bool {
			return m.Name == v.Name && m.Status == membership.StatusAlive && m.Tags[tieBreakerTag] != "true"
		})
		if willing && v.Verdict == "works" && v.SchedulingDelay < timeouts.Tick && v.Reach > len(others) {
			able = append(able, v.Name)
		}
	}

	switch len(able) {
	case 0:
		return "", false
	case len(others):
		return "", true
	}
	return able[0], true
}

// awaitsTakeover reports whether the session of a silent node is about to end. A new leader would give
// it a whole TTL again (S11).
func awaitsTakeover(s kith.Status) bool {
	usual := func(m kith.ConsensusMember) bool { return m.Verdict == "silent" && m.Failing <= timeouts.UsualTTL }
	long := func(f kithtype.Finding) bool { return f.Code == "takeover-waits" }
	return slices.ContainsFunc(s.Consensus.Members, usual) || slices.ContainsFunc(s.Notices, long)
}

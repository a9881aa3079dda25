package state

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// leaderCheck applies random commands to one group, and checks the token of each new leader.
type leaderCheck struct {
	*feed
	random *rand.Rand
	byPID  bool

	tokens  map[uint64]uint64 // of all leaders so far, by slot
	highest uint64
}

func TestTokensGrowFromLeaderToLeader(t *testing.T) {
	for seed := range uint64(40) {
		c := leaderCheck{feed: newFeed(t), random: rand.New(rand.NewPCG(seed, 0)), byPID: seed%4 > 0, tokens: map[uint64]uint64{}}
		c.ok(raiseFeature(LeadTokenFeature - 1))

		raiseAt := c.random.IntN(100)
		for step := range 200 {
			switch n := c.random.IntN(40); {
			case step == raiseAt:
				c.ok(raiseFeature(LeadTokenFeature))
			case n == 0:
				c.restoreBackup()
			case n < 5:
				c.restart()
			default:
				c.change(step)
			}

			if err := c.check(); err != nil {
				t.Fatalf("seed %d, step %d: %v", seed, step, err)
			}
		}
		if len(c.tokens) < 10 {
			t.Errorf("seed %d has had only %d leaders", seed, len(c.tokens))
		}
	}
}

// restoreBackup starts a new cluster with the state.
func (c *leaderCheck) restoreBackup() {
	c.restart()
	if err := c.m.StartCluster(cluster(), 0); err != nil {
		c.t.Fatal(err)
	}
	c.proposer = c.register(1, 1).Revision
}

func (c *leaderCheck) change(step int) {
	name := groupNamed("g")
	q, _ := c.m.Queue(name.Kind, name.Name)
	if len(q.Slots) <= c.random.IntN(8) {
		e := &statepb.Enter{Queue: name, Member: fmt.Sprint(step), Session: c.someSession()}
		if c.byPID {
			e.Limit, e.Precedence = 1+c.random.Uint64N(3), 1+c.random.Uint64N(5)
		}
		c.ok(enter(e))
		return
	}

	s := q.Slots[c.random.IntN(len(q.Slots))]
	token := []uint64{s.Token, s.FencingToken()}[c.random.IntN(2)]
	switch c.random.IntN(4) {
	case 0:
		c.at(0, s.Session)
	case 1:
		c.ok(revoke(name, token))
	default:
		c.ok(leave(&statepb.Leave{Queue: name, Token: token}))
	}
}

// someSession returns one of three sessions, so that several leaders can end at once.
func (c *leaderCheck) someSession() uint64 {
	return c.do(openSession(1, fmt.Sprint("client", c.random.IntN(3)), 10_000)).Revision
}

func (c *leaderCheck) check() error {
	q, _ := c.m.Queue(statepb.QueueName_GROUP, "g")
	leaders := q.Slots[:q.Holding()]
	if !c.byPID {
		leaders = leaders[:min(len(leaders), 1)]
	}

	raised := c.m.Cluster().Feature >= LeadTokenFeature
	for _, s := range leaders {
		token := s.FencingToken()
		switch before, led := c.tokens[s.Token]; {
		case led && token != before:
			return fmt.Errorf("a leader's token has changed from %d to %d", before, token)
		case !led && token <= c.highest && (raised || !c.byPID):
			return fmt.Errorf("the token %d follows %d", token, c.highest)
		case token != s.Token && !(raised && c.byPID):
			return fmt.Errorf("slot %d has the further token %d", s.Token, token)
		}
		c.tokens[s.Token], c.highest = token, max(c.highest, token)
	}
	return nil
}

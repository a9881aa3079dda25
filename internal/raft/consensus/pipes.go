package consensus

import (
	"context"
	"math/rand/v2"
	"net"

	"go.etcd.io/raft/v3"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus/links"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// Two members stay connected only if at least one of them votes. A lagging node may have outdated
// roles. So it also connects to a member that dials it, or that raft has a message for, and keeps
// those connections until they are idle.

// idleTicks is how long unneeded connections stay open.
const idleTicks = 10 * retryTicks

// pipes are the connections to a member.
type pipes struct {
	// fast carries what must not wait: heartbeats, votes, reads, renewals. bulk carries entries and
	// proposals, which can occupy a slow link for seconds.
	fast, bulk *link.Pipe
}

// send does nothing and returns false if p is nil.
func (p *pipes) send(kind link.Kind, body []byte) bool {
	switch {
	case p == nil:
		return false
	case kind == link.KindPropose || kind == link.KindInterests || kind == link.KindMark:
		return p.bulk.Send(kind, body)
	}
	return p.fast.Send(kind, body)
}

func (p *pipes) up() bool { return p != nil && p.fast.Up() }

func (p *pipes) close() {
	if p != nil {
		p.fast.Close()
		p.bulk.Close()
	}
}

// connect returns the pipes to a member, and opens them if there are none.
func (m *member) connect(to *peer) *pipes {
	to.used = m.tick
	if p := to.pipes.Load(); p != nil {
		return p
	}

	id, p := to.GetRaftId(), &pipes{}
	p.fast = m.newPipe(to, p, func(addr string, other link.Identity) {
		to.feature = other.Feature
		m.connected(id, addr, other)
		m.settling.sendStops(id)
	}, func(err error) { m.disconnected(id, err) })
	p.bulk = m.newPipe(to, p, func(_ string, other link.Identity) {
		to.bulkIncarnation = other.Incarnation
		m.ifLeading(func(l *leader) { l.allowResend(id) })
		if id == m.lead {
			m.proposals.Retry(m.tick)
			m.proposals.RetryRegistration()
			m.announced = announced{}
		}
	}, func(error) { m.node.ReportUnreachable(id) })
	to.pipes.Store(p)
	return p
}

// disconnect closes the pipes to a member. Closing them is not evidence that the member has
// crashed.
func (m *member) disconnect(other *peer) {
	if p := other.pipes.Swap(nil); p != nil {
		other.contact.HangUp()
		m.wg.Go(p.close)
	}
}

// checkPipes closes idle connections. On a learner without a leader, it also tries a different
// member each time, because the voters may have changed, or the learner may have been removed,
// while it was away. checkPipes is called on each tick.
func (m *member) checkPipes() {
	if m.tick%retryTicks != 0 || m.votes(m.id) {
		return
	}

	var unconnected []*peer
	for id, p := range m.allPeers() {
		switch {
		case p.pipes.Load() == nil:
			unconnected = append(unconnected, p)
		case !m.needsPipes(id) && m.tick-p.used >= idleTicks:
			m.disconnect(p)
		}
	}
	if m.lead == raft.None && m.tick-m.leaderLost >= timeouts.Ticks(timeouts.NoLeader) && len(unconnected) > 0 {
		m.connect(unconnected[rand.IntN(len(unconnected))])
	}
}

// newPipe keeps a connection to a member. The callbacks up and down run in the Raft loop, but only
// while owner is still the member's current set of pipes.
//
// The pipe's configuration has no LastAddr. A member's dial makes a node of that name join if it
// has no state, and a former address may belong to another cluster by now. The link does try former
// addresses, but first checks which node runs there. Only the address of a connection that has just
// ended is dialled at once, as in crash detection.
func (m *member) newPipe(to *peer, owner *pipes, up func(addr string, other link.Identity), down func(error)) *link.Pipe {
	inLoop := func(fn func()) {
		m.inbox.do(func() {
			if to.pipes.Load() == owner {
				fn()
			}
		})
	}

	return link.NewPipe(link.PipeConfig{
		Dial: func(ctx context.Context, addr string) (net.Conn, link.Identity, error) {
			return m.cfg.Dial(ctx, to.Member, addr, link.Raft)
		},
		OnDown:  func(err error) { inLoop(func() { down(err) }) },
		Relaxed: func() bool { return m.manyLearners.Load() && !to.urgent.Load() },
		Log:     m.log.With("peer", to.GetName()),
		Route:   m.route(to.GetRaftId()),
		OnUp:    func(addr string, other link.Identity) { inLoop(func() { up(addr, other) }) },
	})
}

// rolesChanged is called when the leader or the members have changed. It marks the connections
// whose failure must be noticed at once, even in a cluster with many learners. These are the
// connections between voters, and a learner's connections to the leader.
func (m *member) rolesChanged() {
	m.links.SetRoles(links.Roles{
		Voters:   m.conf.GetVoters(),
		Outgoing: m.conf.GetVotersOutgoing(),
		Leader:   m.lead,
		Cluster:  m.cluster.Load(),
	})

	m.manyLearners.Store(len(m.conf.GetLearners()) > spareLearners)
	m.announces.Store(m.manyLearners.Load() && !m.votes(m.id))
	for id, p := range m.allPeers() {
		p.urgent.Store(id == m.lead || m.votes(m.id) && m.votes(id))
	}
}

func (c *core) route(to uint64) link.Route {
	return link.Route{Tag: link.TagOf(c.cfg.Cluster.GetId()), From: c.id, To: to}
}

// nudge implements role.
func (m *member) nudge(raftID uint64) {
	other := m.peer(raftID)
	if other == nil {
		return
	}
	if p := other.pipes.Load(); p != nil {
		p.fast.Nudge()
		p.bulk.Nudge()
	}
}

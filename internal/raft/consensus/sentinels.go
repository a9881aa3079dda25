package consensus

import (
	"context"
	"errors"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus/crash"
)

// checkSentinels keeps the sentinels to other nodes (S12). Once a second a voter notes the nodes
// whose crash it would not detect. It is called on each tick, and when this node gets a vote.
func (m *member) checkSentinels() {
	survey := m.tick%retryTicks == 0
	if survey {
		m.undetectable = nil // the status shares the former map
	}

	check := func(id uint64, c *crash.Contact, addr string) {
		m.detector.CheckSentinel(id, c, addr)
		if !survey || !m.votes(m.id) {
			return
		}
		if obstacle := c.Obstacle(m.tick); obstacle != "" {
			if m.undetectable == nil {
				m.undetectable = make(map[string]string)
			}
			m.undetectable[m.nodeName(id)] = obstacle
		}
	}

	for id, p := range m.allPeers() {
		check(id, &p.contact, p.contact.Addr)
	}
	for id, a := range m.attached {
		check(id, &a.contact, a.addr)
	}
}

// NeedsFIN is also true for the learners of a single voter, whose crash no other voter could report
// to gossip. Their reports end no session; see Report.
func (h crashHost) NeedsFIN() bool {
	watches := h.m.votes(h.m.id) || len(h.m.voters()) == 1
	return watches && !h.m.noCrashDetection && !h.m.cfg.RefusalMeansCrash
}

var errOtherIncarnation = errors.New("another incarnation has answered")

func (h crashHost) DialSentinel(id uint64, addr string, incarnation uint64, opened func(link.Verdict), ended func(fin bool)) func() {
	m, to := h.m, h.m.other(id).Member
	ctx, cancel := context.WithCancel(m.ctx)

	keep := func() error {
		conn, other, err := m.cfg.Dial(ctx, to, addr, link.Sentinel)
		if err != nil {
			return err
		}
		if other.Incarnation != incarnation {
			link.HangUp(conn)
			return errOtherIncarnation
		}

		return link.KeepSentinel(ctx, conn, func(verdict link.Verdict) {
			m.inbox.do(func() {
				opened(verdict)
				m.served.reached(id)
			})
			m.log.Debug("sentinel opened", "node", to.GetName(), "direct", verdict.IsDirect(), "peer_incarnation", incarnation)
		})
	}

	m.wg.Go(func() {
		defer cancel()
		err := keep()
		m.inbox.do(func() { ended(err == nil) })
		if err != nil && ctx.Err() == nil {
			m.log.Debug("no sentinel", "node", to.GetName(), "error", err)
		}
	})
	return cancel
}

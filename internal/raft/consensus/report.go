package consensus

import (
	"cmp"
	"context"
	"encoding/binary"
	"time"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus/condition"
	"github.com/kith-go/kith/internal/raft/consensus/handover"
	"github.com/kith-go/kith/internal/raft/consensus/links"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// linkHost implements links.Host. It belongs to the Raft loop.
type linkHost struct{ m *member }

func (h linkHost) Response() time.Duration { return h.m.timer.Response() }

func (h linkHost) Link(id uint64) *links.Link {
	if p := h.m.peer(id); p != nil {
		return p.link
	}
	return nil
}

func (h linkHost) Links(yield func(*links.Link) bool) {
	for _, p := range h.m.allPeers() {
		if !yield(p.link) {
			return
		}
	}
}

func (h linkHost) ProbeLarge(id uint64, done func(err error, lagging bool)) {
	m, p := h.m, h.m.peer(id)
	addr, timeout := p.contact.Addr, timeouts.LargeProbe+5*max(m.timer.Response(), p.response, 2*m.hopWith(id))
	m.wg.Go(func() {
		ctx, cancel := context.WithTimeout(m.ctx, timeout)
		defer cancel()

		_, _, err := m.cfg.Dial(ctx, p.Member, addr, link.LargeProbe)
		m.inbox.do(func() { done(err, m.condition().Has(condition.Lagging)) })
	})
}

func (h linkHost) NewReport() links.Report {
	m, own := h.m, h.m.condition()
	r := links.Report{
		Committed:     m.applied,
		Configuration: m.machine.Cluster().GetConfiguration().GetIndex(),
		Gap:           own.Has(condition.Overdue),
		Overloaded:    m.queued.Load(),
		Delays:        m.delays.load().Delays,
		Sync:          m.syncs.latest(m.now),
		Second:        m.delays.load().Second,
		MoveDebt:      m.moves.Debt(handover.Links, m.now),
		SpeedDebt:     m.moves.Debt(handover.Speed, m.now),
	}
	if !m.votes(m.id) && (own.Has(condition.Stranded) || m.links.IsUnheard()) {
		r.Stranded = 1
	}
	m.ifLeading(func(l *leader) { r.Failed, r.Record = l.anyRecord() })
	return r
}

// checkLinks sends the reports that are due, and acts on what the links show. It is called on each
// tick.
func (m *member) checkLinks() {
	if !m.links.OnTick(m.now) {
		return
	}
	m.noteTTL()
	m.noteRepair()
	m.isolated.Store(m.links.IsIsolated())
	m.ifLeading((*leader).reportToLearners)

	switch p := m.peer(m.lead); {
	case p == nil:
	case m.links.FlowsFrom(p.link):
		m.noteAdvance()
	case !m.votes(m.id) && m.links.Silence(p.link) > m.links.Patience(p.link)+2*timeouts.PacedHeartbeat:
		// Raft has this time-out only for voters.
		m.history.lost = p.GetName() + " did not answer"
		_ = m.node.ForgetLeader() // fails only for messages of other nodes
	}
}

// takeReport processes the report of a member or an observer.
func (m *member) takeReport(from uint64, r links.Report) {
	if a := m.attached[from]; a != nil {
		m.late.Note(a.GetName(), r.Late)
		m.links.TakeComplaint(&a.peer, r)
	} else if p := m.peer(from); p != nil {
		m.moves.Adopt(handover.Links, r.MoveDebt, m.now)
		m.moves.Adopt(handover.Speed, r.SpeedDebt, m.now)
		if failed := m.peer(r.Failed); failed != nil && !mutation.Bug(mutation.ForgetFailures) {
			failed.record, failed.recordedAt = r.Record, m.links.Now()
		}

		m.late.Note(cmp.Or(m.name(from), p.GetName()), r.Late)
		m.links.TakeReport(p.link, r)
		m.ifLeading(func(l *leader) { l.reported(l.follower(from)) })
	}
}

// acceptReport accepts a report. It records the committed index without waiting for the Raft loop,
// because the loop may be stalled.
func (m *member) acceptReport(body []byte, from uint64) error {
	r, err := links.DecodeReport(body)
	if err != nil {
		return err
	}

	m.noteReport(r)
	if !condition.Of(m.ownAges()).Has(condition.Stalled) {
		m.later(len(body), func() { m.takeReport(from, r) })
	}
	return nil
}

func (m *member) acceptMark(body []byte, from uint64) error {
	number, n := binary.Uvarint(body)
	if n <= 0 {
		return errFrame
	}

	if p := m.peer(from); p != nil {
		p.link.Mark(number)
	}
	return nil
}
